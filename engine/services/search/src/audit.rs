//! Names the commands that belong in the audit table, whichever API they came from.

use holdfast_fulltext::{Command, ExtendedCommand};

/// An operation and its resource.
pub(crate) type AdminChange = (&'static str, String);

pub(crate) fn of_command(command: &Command) -> Option<AdminChange> {
    Some(match command {
        Command::Create(index, _) => ("searchCreate", format!("index {index}")),
        Command::Define(index, _) => ("searchDefine", format!("index {index}")),
        Command::Drop(indexes) => ("searchDrop", format!("index {}", indexes.join(", "))),
        Command::Alias(_) => ("searchAlias", "aliases".to_owned()),
        _ => return None,
    })
}

pub(crate) fn of_extended(command: &ExtendedCommand) -> Option<AdminChange> {
    use ExtendedCommand::{
        Alias, Close, Create, CreateDataStream, CreateTemplate, Define, DeleteDataStreams,
        DeleteTemplates, Open, PutTemplate, RollOverDataStream, Rollover,
    };
    Some(match command {
        Create(index, _) => ("searchCreate", format!("index {index}")),
        Define(index, _) => ("searchDefine", format!("index {index}")),
        Alias(_) => ("searchAlias", "aliases".to_owned()),
        Rollover(index, ..) => ("searchRollover", format!("index {index}")),
        CreateDataStream(name) => ("searchCreate", format!("data stream {name}")),
        RollOverDataStream(name, _) => ("searchRollover", format!("data stream {name}")),
        DeleteDataStreams(names) => ("searchDrop", format!("data stream {names}")),
        Close(index) => ("searchClose", format!("index {index}")),
        Open(index) => ("searchOpen", format!("index {index}")),
        PutTemplate(_, name, _) | CreateTemplate(_, name, _) => {
            ("searchPutTemplate", format!("template {name}"))
        }
        DeleteTemplates(_, names) => ("searchDeleteTemplate", format!("template {names}")),
        _ => return None,
    })
}
