//! The Byzantine replica. It runs the protocol as the others do, and changes what it sends.

use serving::simple::{Request, RequestId, Response};
use serving::simulator::Digest;
use tracing::info;

use super::message::{Certificate, Entry, Message, Phase, Signed, Vote};
use super::{Io, REPLICAS};

/// The liar lies about one in this many slots, so that it is not replaced at once.
const SLOT_ONE_IN: u64 = 8;
const LIE_ONE_IN: u64 = 16;
const MAX_RECORDED: usize = 64;

pub(super) struct Liar {
    equivocates: bool,
    forges: bool,
    replays: bool,
    /// Old messages of any replica.
    recorded: Vec<Message>,
}

/// A write that no client has sent.
fn invented() -> Entry {
    Some((
        RequestId { client: u32::MAX, number: u64::MAX },
        Request::Write { key: "r0".to_owned(), value: -1 },
    ))
}

impl Liar {
    pub(super) fn of(io: &Io<'_>) -> Option<Self> {
        let does = |lie: &str| [lie, "all"].contains(&io.setting("lies"));
        let liar = Liar {
            equivocates: does("equivocate"),
            forges: does("forge"),
            replays: does("replay"),
            recorded: Vec::new(),
        };
        // Results find the liar by this line.
        (io.setting("liar") == format!("n{}", io.me() + 1))
            .then_some(liar)
            .inspect(|_| info!("this server lies on purpose"))
    }

    pub(super) fn overhear(&mut self, io: &mut Io<'_>, message: &Message) {
        if !self.replays || io.random(LIE_ONE_IN) > 0 {
            return;
        }
        self.recorded.push(message.clone());
        let (old, to) = (io.random(self.recorded.len() as u64) as usize, io.random(REPLICAS as u64) as usize);
        if to != io.me() {
            info!("replayed an old message to n{}", to + 1);
            io.send(to, &self.recorded[old]);
        }
        if self.recorded.len() > MAX_RECORDED {
            self.recorded.swap_remove(old);
        }
    }

    pub(super) fn answer(&self, io: &mut Io<'_>, response: Response) -> Response {
        if !self.forges || io.random(LIE_ONE_IN) > 0 {
            return response;
        }
        info!("lied to a client about the result of its request");
        match response {
            Response::Value(_) => Response::Value(Some(-1)),
            Response::Done => Response::Mismatch,
            _ => Response::Done,
        }
    }

    pub(super) fn send(&self, io: &mut Io<'_>, to: usize, message: &Message) {
        // The next replica hears the truth, and the other two that the slot has a no-op.
        let is_misled = |slot: u64| {
            self.equivocates && slot % SLOT_ONE_IN == SLOT_ONE_IN - 1 && to != (io.me() + 1) % REPLICAS
        };
        let mut message = message.clone();
        match &mut message {
            Message::PrePrepare { slot, entry, .. } if is_misled(*slot) => {
                info!(
                    "lied about slot {slot}: proposed a no-op to two replicas, and the request to the third"
                );
                *entry = None;
            }
            Message::Vote(vote) if is_misled(vote.content.slot) => {
                info!("lied about slot {}: voted for both a no-op and the request", vote.content.slot);
                *vote = Signed::new(io, Vote { digest: Digest::of(Entry::None), ..vote.content });
            }
            Message::Executed(_, entries) if self.forges => {
                info!("lied to n{} about the requests that it has executed", to + 1);
                entries.fill(invented());
            }
            Message::ViewChange(change) if self.forges && change.content.view % 2 == 0 => {
                info!("forged the certificates in its view change");
                let mut content = change.content.clone();
                for Certificate { view, slot, entry, votes } in &mut content.prepared {
                    *entry = invented();
                    *votes = in_all_names(&Signed::new(
                        io,
                        Vote { phase: Phase::Prepare, view: *view, slot: *slot, digest: Digest::of(&*entry) },
                    ));
                }
                *change = Signed::new(io, content);
            }
            _ => {}
        }
        match message {
            Message::Vote(vote) if self.forges && vote.content.slot % SLOT_ONE_IN == SLOT_ONE_IN - 1 => {
                info!("forged votes on slot {} in the names of the other replicas", vote.content.slot);
                in_all_names(&vote).into_iter().for_each(|vote| io.send(to, &Message::Vote(vote)));
            }
            message => io.send(to, &message),
        }
    }
}

/// Copies a vote for every replica. Only the liar's own copy has the right signature.
fn in_all_names(vote: &Signed<Vote>) -> Vec<Signed<Vote>> {
    let mut votes = vec![vote.clone(); REPLICAS];
    votes.iter_mut().enumerate().for_each(|(signer, vote)| vote.signer = signer);
    votes
}
