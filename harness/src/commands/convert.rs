//! `stormglass convert`: writes a history in another format.

use std::fs::File;
use std::io::{self, BufWriter, Write};

use checkers::formats::edn;
use checkers::history::{HistoryBuilder, Rules};
use checkers::{History, Value};
use machines::exit::Exit;
use machines::output::{self, print_error};

use crate::commands::check::file::{self, Input};
use crate::commands::cli::{ConvertArgs, OutputFormat};
use crate::engine::result_files::write_lines;

/// Converts the history and writes it to a file or to standard output.
pub fn convert(args: &ConvertArgs) -> Exit {
    let history = match read(args) {
        Ok(history) => history,
        Err(error) => return print_error(Exit::BadInput, &error),
    };
    let written = match &args.out {
        None => write(&mut output::Data::default(), &history, args.to),
        Some(path) => File::create(path).and_then(|mut file| write(&mut file, &history, args.to)),
    };
    match written {
        Ok(()) => Exit::Valid,
        // A reader such as `head` closed the pipe early.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Exit::Valid,
        Err(error) => {
            let place = args.out.as_ref().map_or("standard output".into(), |path| path.display().to_string());
            print_error(Exit::HarnessFailure, &format_args!("cannot write {place}: {error}"))
        }
    }
}

/// Reads the history and applies `--key`.
fn read(args: &ConvertArgs) -> Result<History, Box<dyn std::error::Error>> {
    let path = match file::find(&args.path)? {
        Input::File(path) => path,
        Input::Run => args.path.join(results::store::file::HISTORY),
    };
    let history = file::read(&path, args.format)?;
    match &args.key {
        None => Ok(history),
        Some(key) => of_key(&history, key),
    }
}

/// Returns the operations on `key` with the key stripped, as a single-object checker expects them.
fn of_key(history: &History, key: &str) -> Result<History, Box<dyn std::error::Error>> {
    // Prefer a string key with this spelling. Otherwise parse the key as JSON, for example as a number.
    let text: Value = key.into();
    let value: Value = serde_json::from_str(key).unwrap_or_else(|_| text.clone());
    let has = |wanted: &Value| {
        history.operations().any(|operation| {
            operation.invocation.value.as_pair().is_some_and(|(known, _)| known.to_value() == *wanted)
        })
    };
    let wanted = if has(&text) { text } else { value };
    let mut events = Vec::new();
    for operation in history.operations() {
        let invocation = operation.invocation.to_event();
        if invocation.value.as_pair().is_some_and(|(known, _)| *known == wanted) {
            let completion = operation.completion.map(|(at, event)| (at, event.to_event()));
            events.extend([Some((operation.call, invocation)), completion].into_iter().flatten());
        }
    }
    if events.is_empty() {
        return Err(format!("--key {key}: no operation has a value [key, value] with this key").into());
    }
    events.sort_by_key(|(at, _)| *at);
    let mut builder = HistoryBuilder::new(Rules::LENIENT);
    for (_, mut event) in events {
        event.value = event.value.as_pair().map(|(_, inner)| inner.clone()).unwrap_or_default();
        builder.push_event(&event)?;
    }
    Ok(builder.finish())
}

fn write(out: &mut dyn Write, history: &History, format: OutputFormat) -> io::Result<()> {
    let mut out = BufWriter::with_capacity(1 << 20, out);
    match format {
        OutputFormat::Edn => edn::write_history(&mut out, history)?,
        OutputFormat::Jsonl => write_lines(&mut out, history)?,
    }
    out.flush()
}
