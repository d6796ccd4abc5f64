//! Prometheus' text exposition format.

use holdfast_replica::Latencies;
use std::fmt::Write;

/// The Prometheus metric types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A value that only increases until the process restarts.
    Counter,
    /// A value that can increase or decrease.
    Gauge,
    /// Cumulative buckets.
    Histogram,
}

/// A page in Prometheus' text exposition format, version 0.0.4.
#[derive(Debug, Default)]
pub struct Page {
    text: String,
    family: &'static str,
}

impl Page {
    /// Creates an empty page.
    pub fn new() -> Self {
        Page::default()
    }

    /// Starts a metric family, to which the following samples belong.
    pub fn family(&mut self, name: &'static str, kind: Kind, help: &str) {
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
        };
        self.family = name;
        self.line(format_args!("# HELP {name} {help}"));
        self.line(format_args!("# TYPE {name} {kind}"));
    }

    /// Writes a sample of the current family.
    pub fn sample(&mut self, labels: &[(&str, &str)], value: f64) {
        let family = self.family;
        self.line(format_args!("{family}{} {value}", Labels(labels)));
    }

    /// Writes a counter without labels.
    pub fn counter(&mut self, name: &'static str, help: &str, value: f64) {
        self.family(name, Kind::Counter, help);
        self.sample(&[], value);
    }

    /// Writes a gauge without labels.
    pub fn gauge(&mut self, name: &'static str, help: &str, value: f64) {
        self.family(name, Kind::Gauge, help);
        self.sample(&[], value);
    }

    /// Writes a histogram of the current family with one label.
    pub fn histogram(&mut self, label: &str, value: &str, latencies: &Latencies) {
        self.histogram_with(&[(label, value)], latencies);
    }

    /// Writes a histogram of the current family with several labels.
    pub fn histogram_with(&mut self, labels: &[(&str, &str)], latencies: &Latencies) {
        let family = self.family;
        let mut count = 0;
        for (bound, below) in latencies.buckets() {
            count = below;
            let bound = bound.to_string().replace("inf", "+Inf");
            let labels = [labels, &[("le", bound.as_str())]].concat();
            self.line(format_args!("{family}_bucket{} {count}", Labels(&labels)));
        }
        let sum = latencies.sum().as_secs_f64();
        self.line(format_args!("{family}_sum{} {sum}", Labels(labels)));
        self.line(format_args!("{family}_count{} {count}", Labels(labels)));
    }

    fn line(&mut self, line: std::fmt::Arguments<'_>) {
        writeln!(self.text, "{line}").expect("writing to a String cannot fail");
    }

    /// Returns the text of the page.
    pub fn into_text(self) -> String {
        self.text
    }
}

struct Labels<'a>(&'a [(&'a str, &'a str)]);

impl std::fmt::Display for Labels<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (at, (name, value)) in self.0.iter().enumerate() {
            let value = value
                .replace('\\', "\\\\")
                .replace('"', "\\\"")
                .replace('\n', "\\n");
            let open = if at == 0 { '{' } else { ',' };
            write!(f, "{open}{name}=\"{value}\"")?;
        }
        if self.0.is_empty() {
            Ok(())
        } else {
            f.write_char('}')
        }
    }
}
