//! A node that costs little beside the router. `run.py` compiles it, and reads its log.
//!
//! With the argument `ring`, it passes tokens to the next node for ever. For `broadcast`, it floods a 5 × 5 grid and
//! logs how long each message took. It also logs when its first `echo` arrived.

use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, BufWriter, Write};
use std::time::{SystemTime, UNIX_EPOCH};

const TOKENS: usize = 100;
const SIDE: usize = 5;

/// Returns a string or a number. The router writes no spaces.
fn field<'a>(line: &'a str, name: &str) -> &'a str {
    let rest = line.split_once(name).map_or("", |(_, rest)| rest).trim_start_matches(['"', ':']);
    rest.split(['"', ',', '}']).next().unwrap_or_default()
}

fn now() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos()
}

fn main() -> io::Result<()> {
    let tokens = if std::env::args().any(|word| word == "ring") { TOKENS } else { 0 };
    let (mut input, mut output) =
        (BufReader::with_capacity(1 << 16, io::stdin()), BufWriter::new(io::stdout()));
    let (mut line, mut me, mut nodes, mut seen) = (String::new(), 0, 1, BTreeSet::<u64>::new());
    while input.read_line(&mut line)? > 0 {
        let (src, kind) = (field(&line, "\"src\""), field(&line, "\"type\""));
        if kind == "init" {
            me = field(&line, "\"node_id\"")[1..].parse().unwrap_or(0);
            nodes = line
                .split_once('[')
                .and_then(|(_, rest)| rest.split_once(']'))
                .map_or(1, |(list, _)| list.split(',').count());
        }
        let mut send = |dest: &str, body: &str| {
            writeln!(output, r#"{{"src":"n{me}","dest":"{dest}","body":{{{body}}}}}"#)
        };
        let mut result = String::new();
        match kind {
            "init" | "token" => {
                let count = if kind == "init" { tokens } else { 1 };
                (0..count).try_for_each(|_| {
                    send(&format!("n{}", (me + 1) % nodes), r#""type":"token","hops":1"#)
                })?;
            }
            "echo" => {
                eprintln!("request {}", now());
                result = format!(r#","echo":"{}""#, field(&line, "\"echo\":"));
            }
            "read" => result = format!(r#","messages":{:?}"#, Vec::from_iter(&seen)),
            "broadcast" => {
                if let Ok(sent) = field(&line, "\"sent\"").parse::<u128>() {
                    io::stderr().write_all(format!("delay {}\n", now() - sent).as_bytes())?;
                }
                let message = field(&line, "\"message\"").parse().unwrap_or(0);
                let is_neighbor =
                    |to: &usize| (to / SIDE).abs_diff(me / SIDE) + (to % SIDE).abs_diff(me % SIDE) == 1;
                if seen.insert(message) {
                    for to in (0..nodes).filter(is_neighbor).map(|to| format!("n{to}")).filter(|to| to != src)
                    {
                        send(&to, &format!(r#""type":"broadcast","message":{message},"sent":{}"#, now()))?;
                    }
                }
            }
            _ => {}
        }
        if src.starts_with('c') {
            send(
                src,
                &format!(r#""type":"{kind}_ok","in_reply_to":{}{result}"#, field(&line, "\"msg_id\"")),
            )?;
        }
        if input.buffer().is_empty() {
            output.flush()?;
        }
        line.clear();
    }
    Ok(())
}
