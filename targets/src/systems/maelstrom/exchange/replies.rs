//! Finds the replies that their clients would never recognize, and those that Maelstrom would reject.

use super::{Exchange, Party, SETUP, Stage, setup_id};
use crate::systems::maelstrom::deviation::Deviation;
use crate::systems::maelstrom::line::{Fields, field, quoted};
use crate::systems::maelstrom::mistake::Mistake;

const LIST_OFFSETS: &str = "list_committed_offsets";

impl Exchange {
    /// Returns the type and the `msg_id` of the request for whose reply a client waits.
    fn awaited(&self, node: usize, client: usize) -> Option<(String, i64)> {
        match (self.nodes[node].stage, &self.clients[client].1) {
            (Stage::Awaits(request), _) if client == SETUP => Some((request.to_owned(), setup_id(request))),
            (_, call) => call.as_ref().map(|call| (call.request_type.clone(), call.msg_id)),
        }
    }

    /// Returns the mistake in the `line` that `node` wrote, if that ends the run. As in Maelstrom, a client ignores
    /// what is not a reply.
    pub(super) fn check_reply(
        &mut self,
        node: usize,
        (src, dest): (Party, Party),
        fields: &Fields<'_>,
        line: &[u8],
    ) -> Option<Mistake> {
        let ((_, Party::Client(client, _)) | (Party::Client(client, _), _)) = (src, dest) else {
            return None;
        };
        let (request, msg_id) = self.awaited(node, client)?;
        let kind = field::<String>(fields, "type").unwrap_or_default();
        let is_ok = kind.strip_suffix("_ok") == Some(&request);
        let is_reply = is_ok || kind == "error";
        let mistake = |what: &str, remedy: &str| Some(Mistake::new(what, remedy).showing(&quoted(line)));
        match field::<i64>(fields, "in_reply_to") {
            _ if is_ok && dest == Party::Node(node) => {
                return mistake(
                    &format!("sent its answer to `{request}` to itself"),
                    "swap the request's `src` and `dest` in the reply",
                );
            }
            _ if !matches!(dest, Party::Client(..)) => {}
            None if is_reply => {
                return mistake(
                    &format!("answered `{request}` without a number in `in_reply_to`"),
                    "copy the request's `msg_id` into that field of the body",
                );
            }
            Some(id) if id == msg_id && client == SETUP && !is_ok => {
                return mistake(
                    &format!("gave a wrong answer to `{request}`"),
                    &format!("reply with the type `{request}_ok`"),
                );
            }
            Some(id) if id == msg_id => {
                self.nodes[node].watch.stray_reply = None;
                if request == LIST_OFFSETS {
                    *self.has_listed_offsets.get_or_insert(false) |= is_ok;
                }
                if let Some(deviation) = Deviation::of_reply(fields, &self.workload).filter(|_| is_ok) {
                    self.note(node, deviation);
                }
            }
            // A lower number is that of a request which has timed out.
            Some(id) if client != SETUP && (1..msg_id).contains(&id) => {}
            // A program that has served a client knows the rule, and may yet pass.
            Some(_) if is_reply && !self.limits.has_reply && self.nodes[node].watch.stray_reply.is_none() => {
                self.nodes[node].watch.stray_reply = mistake(
                    &format!("answered `{request}` with a wrong number in `in_reply_to`"),
                    &format!("copy the request's `msg_id`, which was {msg_id}, into that field"),
                );
            }
            _ => {}
        }
        None
    }

    /// Keeps the first deviation of each kind.
    pub(super) fn note(&mut self, node: usize, deviation: Deviation) {
        let kind = std::mem::discriminant(&deviation);
        if self.deviations.iter().all(|(_, known)| std::mem::discriminant(known) != kind) {
            self.deviations.push((node, deviation));
        }
    }

    pub(super) fn warnings(&self) -> Vec<String> {
        let unlisted = (self.has_listed_offsets == Some(false)).then_some((0, Deviation::NeverListsOffsets));
        let all = self.deviations.iter().chain(&unlisted);
        all.map(|(node, deviation)| deviation.warning(&self.names()[*node])).collect()
    }
}
