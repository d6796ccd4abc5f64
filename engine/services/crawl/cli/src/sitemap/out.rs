//! The output directory of a sitemap. Its files change only when the whole new sitemap is ready.

use super::in_file;
use holdfast_cli::os::{
    Output,
    files::{create_directory, read_input, remove_file, replace_file},
};
use holdfast_web::sitemap::{BYTE_LIMIT, File, Replacement};
use std::{
    io,
    path::{Path, PathBuf},
};

pub(super) struct Out {
    pub directory: PathBuf,
    /// The names of the new files.
    pub names: Vec<String>,
    /// Accepts any new sitemap until [`Out::protect`] is called.
    pub replacement: Replacement,
    /// The contents of the previous `sitemap.xml`.
    earlier: String,
}

fn read_if_present(path: &Path) -> Vec<u8> {
    read_input(path, BYTE_LIMIT as u64).unwrap_or_default()
}

impl Out {
    pub fn new(directory: &Path) -> Out {
        let earlier = read_if_present(&directory.join("sitemap.xml"));
        Out {
            directory: directory.to_owned(),
            names: Vec::new(),
            replacement: Replacement::default(),
            earlier: String::from_utf8(earlier).unwrap_or_default(),
        }
    }

    /// Reads the published sitemap, so that an incomplete crawl cannot replace it.
    pub fn protect(&mut self) {
        self.replacement.add_published(self.earlier.as_bytes());
        for name in File::parts_of(&self.earlier) {
            self.replacement
                .add_published(&read_if_present(&self.directory.join(name)));
        }
    }

    /// Writes a file under a temporary name.
    pub fn stage(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        if name != "sitemap.xml" && !File::is_part(name) {
            return Err(io::Error::other(format!(
                "`{name}` is not a valid sitemap file name"
            )));
        }
        create_directory(&self.directory).map_err(in_file(&self.directory))?;
        self.names.push(name.to_owned());
        self.replacement.add_new(bytes);

        let path = self.staged(name);
        let mut file = Output::open(Some(&path))?;
        file.write_all(bytes)
            .and_then(|()| file.finish())
            .map_err(in_file(&path))
    }

    fn staged(&self, name: &str) -> PathBuf {
        self.directory.join(format!("{name}.new"))
    }

    /// Replaces the files that have changed, and removes the parts that the index no longer lists.
    pub fn publish(&self, urls: u64) -> io::Result<()> {
        self.replacement.check(urls).map_err(|incomplete| {
            io::Error::other(format!(
                "{} was not replaced: {incomplete}. Try again later, or use --force to replace it",
                self.directory.join("sitemap.xml").display()
            ))
        })?;

        for name in &self.names {
            let path = self.directory.join(name);
            read_input(&self.staged(name), BYTE_LIMIT as u64)
                .and_then(|bytes| replace_file(&path, &bytes))
                .map_err(in_file(&path))?;
        }
        File::parts_of(&self.earlier)
            .filter(|name| !self.names.iter().any(|written| written == name))
            .try_for_each(|name| remove_file(&self.directory.join(name)))
    }
}

impl Drop for Out {
    fn drop(&mut self) {
        for name in &self.names {
            // A leftover file is harmless: no index lists it, and the next run replaces it.
            let _ = remove_file(&self.staged(name));
        }
    }
}
