//! The commands of data version 24, for jobs that render pages or maintain a search index.
//!
//! A job with an index does not end until the worker has reconciled the index with its latest pages.

use crate::{
    Command, CrawlError, Crawls, Done, Noted, Status, encode,
    frontier::{DONE, Queue, SCHEDULED},
    job::{Job, Reopening},
    page::Page,
    rules::origin,
    service::{end_if_done, saved},
};
use holdfast_tables::{ApplyError, Change, Schema, Services, SqlError, TableService, params};
use serde::{Deserialize, Serialize};

/// The name of the note on documents that an incomplete crawl did not remove.
const RETAINED_NOTE: &str = "index-kept";

/// A command for [`ExtendedCrawls`]. New variants may only be appended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ExtendedCommand {
    /// Applies a command that starts or resumes a job. From then on, the job reconciles its index. If it now follows other
    /// links, it reads its pages again.
    Run {
        /// The command.
        command: Command,
        /// Whether the job renders its pages. `None` keeps the setting.
        renders: Option<bool>,
    },
    /// Schedules unconditional requests for pages that are missing from the index.
    Refetch {
        /// The job's number.
        job: i64,
        /// The URLs.
        urls: Vec<String>,
    },
    /// Records that a job's index has been reconciled.
    Indexed {
        /// The job's number.
        job: i64,
        /// The job's version before its pages were read.
        version: u64,
        /// The number of documents that were neither found nor removed, and one of them.
        retained: Option<(u64, String)>,
    },
}

/// The table service for [`ExtendedCommand`]s. It uses the tables of [`Crawls`].
#[derive(Clone, Copy, Debug, Default)]
pub struct ExtendedCrawls(pub Crawls);

impl TableService for ExtendedCrawls {
    type Command = ExtendedCommand;
    type Outcome = Done;
    type Rejection = CrawlError;

    const SCHEMA: Schema = Schema {
        name: "crawl-extended",
        migrations: &[],
    };
    const SINCE: u32 = 24;

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: ExtendedCommand,
    ) -> Result<Done, ApplyError<CrawlError>> {
        match command {
            ExtendedCommand::Run { command, renders } => {
                let before = match &command {
                    Command::Resume { job, .. } => Job::by_id(**change, job)?,
                    _ => None,
                };
                let done = self.0.apply(change, command)?;
                let Some(mut job) = Job::by_id(**change, &done.job().unwrap_or_default().id)?
                else {
                    return Ok(done);
                };
                let extension = job.extension.get_or_insert_default();
                extension.renders = renders.unwrap_or(extension.renders);
                let selection = |job: &Job| (job.info.options.selection(), job.renders());
                if before.is_some_and(|before| selection(&before) != selection(&job)) {
                    job.reopening = Some(Reopening {
                        refetches: true,
                        ..Reopening::default()
                    });
                }
                return saved(change, &job);
            }
            ExtendedCommand::Refetch { job, urls } => {
                if let Some(mut job) = running(change, job)? {
                    job.stop_ending();
                    urls.iter().try_for_each(|url| refetch(change, &job, url))?;
                    job.save(change)?;
                }
            }
            ExtendedCommand::Indexed {
                job,
                version,
                retained,
            } => {
                if let Some(mut job) = running(change, job)? {
                    job.extension.get_or_insert_default().indexed = Some(version);
                    job.info.notes.remove(RETAINED_NOTE);
                    if let Some((count, example)) = retained {
                        let what = "indexed pages that were not found, but kept because the crawl is incomplete".to_owned();
                        job.info.notes.insert(
                            RETAINED_NOTE.to_owned(),
                            Noted {
                                what,
                                count,
                                example,
                            },
                        );
                    }
                    end_if_done(change, &mut job)?;
                    job.save(change)?;
                }
            }
        }
        Ok(Done::Nothing)
    }
}

fn running(change: &Change<'_>, number: i64) -> Result<Option<Job>, SqlError> {
    Ok(Job::by_number(**change, number)?.filter(|job| job.info.status == Status::Running))
}

fn refetch(change: &Change<'_>, job: &Job, url: &str) -> Result<(), SqlError> {
    if let Some(mut queue) = Queue::find(**change, job.number, origin(url))?
        && let Some(entry) = queue
            .entry(**change, url)?
            .filter(|entry| matches!(entry.state, DONE | SCHEDULED))
        && let Some(mut page) = Page::find(**change, entry.page)?
    {
        page.validators = Default::default();
        change.execute(
            "UPDATE crawl_pages SET page = ?2 WHERE id = ?1",
            params![entry.page, encode(&page)],
        )?;
        queue.update(change, &entry, SCHEDULED, 0)?;
        job.save_queue(change, &queue)?;
    }
    Ok(())
}

impl Job {
    /// Returns whether the job renders its pages.
    pub fn renders(&self) -> bool {
        self.extension
            .as_ref()
            .is_some_and(|extension| extension.renders)
    }

    /// Returns whether the job only waits for its index.
    pub fn is_ending(&self) -> bool {
        self.extension
            .as_ref()
            .is_some_and(|extension| extension.is_ending)
    }

    /// Returns whether the job reconciles an index with its pages.
    pub fn reconciles(&self) -> bool {
        self.extension.is_some() && self.info.options.index.is_some()
    }

    /// Returns whether the index must be reconciled.
    pub fn is_index_stale(&self) -> bool {
        self.reconciles()
            && self
                .extension
                .as_ref()
                .is_some_and(|extension| extension.indexed != Some(self.version))
    }

    /// Stops the fetching of a job that would end, if its index must be reconciled first. Returns whether it must.
    pub fn wait_for_index(&mut self) -> bool {
        let must_wait = self.is_index_stale();
        if let Some(extension) = &mut self.extension {
            extension.is_ending = must_wait;
        }
        if must_wait {
            self.info.waits = Some("the search index is being ranked and cleaned up".to_owned());
        }
        must_wait
    }

    /// Lets a job fetch again. Its index is reconciled before it next ends.
    pub fn stop_ending(&mut self) {
        if let Some(extension) = &mut self.extension {
            self.info.waits.take_if(|_| extension.is_ending);
            (extension.is_ending, extension.indexed) = (false, None);
        }
    }
}

impl Crawls {
    /// Returns all table services of the crawler's group.
    pub fn services(self) -> Services {
        Services::new().with(self).with(ExtendedCrawls(self))
    }
}
