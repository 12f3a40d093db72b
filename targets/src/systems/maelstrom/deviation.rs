//! What a program does that Maelstrom would treat differently, or without a word. Each kind becomes one warning.

use std::collections::BTreeMap;

use super::line::{Fields, field, quoted};

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Deviation {
    /// A reply has a field that Maelstrom's schema for its type lacks.
    ExtraField {
        reply: String,
        name: String,
    },
    /// A field of a reply does not have the shape of that schema.
    WrongShape {
        reply: String,
        name: String,
        shape: &'static str,
    },
    /// A message has this field beside `src`, `dest` and `body`.
    OuterField(String),
    BlankLine,
    /// A service got a message of this type, which it does not have.
    UnknownRequest(String),
    CreatesInLww,
    ReadsLww,
    /// A message between nodes had a client as its `src`, and was delayed or dropped.
    ForwardsAsClient,
    /// Every `list_committed_offsets` got an error.
    NeverListsOffsets,
    /// A mistake has ended the run.
    Halted,
}

impl Deviation {
    /// Compares a successful reply with Maelstrom's schema. The client itself refuses what it cannot read.
    pub(super) fn of_reply(fields: &Fields<'_>, workload: &str) -> Option<Self> {
        let reply: String = field(fields, "type")?;
        let result = match reply.as_str() {
            "error" | "init_ok" => return None,
            "echo_ok" => Some("echo"),
            "generate_ok" => Some("id"),
            "read_ok" if workload == "broadcast" => Some("messages"),
            "read_ok" => Some("value"),
            "txn_ok" => Some("txn"),
            "send_ok" => Some("offset"),
            "poll_ok" => Some("msgs"),
            "list_committed_offsets_ok" => Some("offsets"),
            _ => None,
        };
        let is_known = |name: &str| ["type", "msg_id", "in_reply_to"].contains(&name) || result == Some(name);
        if let Some(name) = fields.keys().find(|name| !is_known(name)) {
            return Some(Deviation::ExtraField { reply, name: name.clone() });
        }
        let (name, shape) = fields.keys().find_map(|name| Some((name, missed_shape(fields, name)?)))?;
        Some(Deviation::WrongShape { reply, name: name.clone(), shape })
    }

    pub(super) fn warning(&self, node: &str) -> String {
        let shown = |text: &String| quoted(format!("{text:.40}").as_bytes());
        match self {
            Deviation::ExtraField { reply, name } => format!(
                "Maelstrom rejects the {} of {node}, because it has the extra field {}; remove that field",
                shown(reply),
                shown(name)
            ),
            Deviation::WrongShape { reply, name, shape } => {
                format!("Maelstrom rejects the {} of {node}, because `{name}` must be {shape}", shown(reply))
            }
            Deviation::OuterField(name) => format!(
                "Maelstrom rejects a message of {node} for its field {}; send only `src`, `dest` and `body`",
                shown(name)
            ),
            Deviation::BlankLine => {
                format!("Maelstrom rejects the empty line that {node} wrote; end each message with one newline")
            }
            Deviation::UnknownRequest(kind) => format!(
                "{node} sent {} to a service and got no answer; the stores have read, write and cas, and lin-tso has ts",
                shown(kind)
            ),
            Deviation::CreatesInLww => format!(
                "Maelstrom's lww-kv ignores the `create_if_not_exists` that {node} sent; create the key with `write`"
            ),
            Deviation::ReadsLww => {
                "the replicas of lww-kv converge here; in Maelstrom, a read can miss a write however old it is".to_owned()
            }
            Deviation::ForwardsAsClient => format!(
                "{node} forwards requests with the client as `src`; Maelstrom exempts those from latency and partitions, and Stormglass does not"
            ),
            Deviation::NeverListsOffsets => {
                "Maelstrom rejects a run in which no `list_committed_offsets` succeeds; leave unknown keys out of the reply".to_owned()
            }
            Deviation::Halted => {
                "Maelstrom would go on after this mistake, and judge the requests that still succeed".to_owned()
            }
        }
    }
}

/// Returns the shape that Maelstrom demands of a field, if the field has another.
fn missed_shape(fields: &Fields<'_>, name: &str) -> Option<&'static str> {
    let (fits, shape) = match name {
        "msg_id" => (field::<i128>(fields, name).is_some(), "an integer, or absent"),
        "msgs" => (fields[name].get() != "null", "an object, also if it is empty"),
        "offsets" => (field::<BTreeMap<String, i64>>(fields, name).is_some(), "an object of integers"),
        "txn" => (field::<Vec<[serde::de::IgnoredAny; 3]>>(fields, name).is_some(), "a list of triples"),
        _ => return None,
    };
    (!fits).then_some(shape)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_are_held_against_the_closed_schemas() {
        for (body, named) in [
            (r#"{"type":"read_ok","messages":null,"msg_id":1,"in_reply_to":1}"#, None),
            (r#"{"type":"init_ok","node_id":"n0"}"#, None),
            (r#"{"type":"error","code":11,"leader":"n1"}"#, None),
            (r#"{"type":"poll_ok","msgs":{"1":null}}"#, None),
            (r#"{"type":"read_ok","messages":[],"value":[]}"#, Some("`value`")),
            (r#"{"type":"topology_ok","topology":{}}"#, Some("`topology`")),
            (r#"{"type":"add_ok","msg_id":null}"#, Some("`msg_id`")),
            (r#"{"type":"poll_ok","msgs": null}"#, Some("`msgs`")),
            (r#"{"type":"list_committed_offsets_ok","offsets":{"1":null}}"#, Some("`offsets`")),
            (r#"{"type":"txn_ok","txn":[["r",1]]}"#, Some("`txn`")),
        ] {
            let found = Deviation::of_reply(&serde_json::from_str(body).unwrap(), "broadcast");
            match named {
                Some(name) => assert!(found.unwrap().warning("n0").contains(name), "{body}"),
                None => assert_eq!(found, None),
            }
        }
    }
}
