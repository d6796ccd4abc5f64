//! Starts the invoices worker.

use crate::{
    InvoicesSection, Outside, PdfSection, Worker, api::SERVICE, lifecycle::lifecycle,
    render::Printer,
};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, Manifest, NodeSettings, Outbound, StartContext, Step},
};
use holdfast_host::read_file;
use holdfast_paper::FallbackFonts;

const MAX_FONT_BYTES: u64 = 64 << 20;

/// The service's routes, tables and alarm.
pub const MANIFEST: Manifest = Manifest {
    has_alarm: true,
    ..Manifest::new(&SERVICE)
};

impl Launcher for PdfSection {
    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let mut fonts = FallbackFonts::default();
            for path in self.fonts.clone() {
                let name = path.display().to_string();
                let host = &context.setup.host;
                let file = host.blocking(move |disk| read_file(disk, &path, MAX_FONT_BYTES));
                let file = file.await.map_err(|error| error.to_string());
                file.and_then(|file| Ok(fonts.add(file)?))
                    .map_err(|error| LaunchError::service(format!("pdf.fonts, {name}: {error}")))?;
            }
            context.setup.resources.insert(fonts);
            Ok(())
        })
    }
}

impl Launcher for InvoicesSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        InvoicesSection::validate(self)
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let backend = context.backend();
            let setup = &mut context.setup;
            let outbound = setup.resources.get().cloned();
            let Outbound { addresses, roots } = outbound.expect("the node has [links]");
            let outside = Outside {
                section: self.clone(),
                books: setup.resources.remove(),
                addresses,
                roots,
                printer: Printer::with_fonts(setup.resources.remove().unwrap_or_default()),
                warned_in: Default::default(),
            };

            let mut worker = None;
            if self.enabled {
                let tables = backend.tables.clone();
                let started = Worker::start(&setup.host, tables, &outside);
                worker = Some(started.map_err(LaunchError::service)?);
                context.services.push(lifecycle(backend));
            }
            context.add_part(outside);
            context.add_part(worker);
            Ok(())
        })
    }
}
