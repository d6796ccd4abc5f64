//! Deprecated aliases for released names.

use crate::{
    flags::Flags,
    table::Flag,
    urls::{Listening, Url},
};

pub(crate) mod flags_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `Invocation`")]
    pub use crate::flags::Invocation as Asked;
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Invocation`")]
pub use crate::Invocation as Asked;

impl Flags {
    #[doc(hidden)]
    #[deprecated(note = "use `positive`")]
    pub fn count(&self, name: &str) -> Result<Option<u64>, String> {
        Ok(self.positive(name)?)
    }

    #[doc(hidden)]
    #[deprecated(note = "use `Invocation::read`")]
    pub fn set(&mut self, flag: &'static Flag, text: &str, origin: String) -> Result<(), String> {
        Ok(self.insert(flag, text, origin)?)
    }
}

impl Url {
    #[doc(hidden)]
    #[deprecated(note = "use `str::parse`")]
    pub fn parse(text: &str) -> Result<Url, String> {
        text.parse::<Url>().map_err(|error| error.to_string())
    }

    #[doc(hidden)]
    #[deprecated(note = "use `from_flag`")]
    pub fn all(flags: &Flags, name: &str) -> Result<Vec<Url>, String> {
        Ok(Url::from_flag(flags, name)?)
    }
}

impl Listening {
    #[doc(hidden)]
    #[deprecated(note = "use `from_flag`")]
    pub fn of(flags: &Flags, name: &str) -> Result<Listening, String> {
        Ok(Listening::from_flag(flags, name)?)
    }
}
