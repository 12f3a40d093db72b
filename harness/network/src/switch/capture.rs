//! What nodes send and receive, written to a file each.
//!
//! The switch puts frames into a queue; a thread of its own takes them from there
//! and writes them. When that cannot keep up, frames are missing in the files, and
//! counted; the switch never waits, not even for a lock.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::pcapng::{self, Direction};
use crate::address::PEER_INTERFACE;
use crate::endpoint::Endpoint;

/// The most that waits to be written, over all nodes.
const MAX_BYTES: usize = 32 << 20;
/// For how long frames wait to be written, about: somebody may be reading.
const WRITE_EVERY: Duration = Duration::from_millis(50);

/// A capture under way. Dropping it writes what is left.
#[derive(Debug)]
pub(crate) struct Capture {
    queue: Sender<Record>,
    state: Arc<State>,
    writer: Option<JoinHandle<()>>,
}

/// What the switch and the writer share.
#[derive(Debug)]
struct State {
    waiting_bytes: AtomicUsize,
    has_ended: AtomicBool,
    /// Frames, by node.
    missing: Vec<AtomicU64>,
}

/// A frame as it will stand in the file of a node.
#[derive(Debug)]
struct Record {
    node: usize,
    block: Vec<u8>,
}

/// The file of a node.
struct CaptureFile {
    /// None after it could not be written.
    file: Option<BufWriter<File>>,
    /// Frames that may be lost if it fails now.
    unwritten: u64,
}

/// What happened to a frame on its way to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameComment {
    pub(crate) destination: usize,
    pub(crate) what: &'static str,
}

impl Capture {
    /// Begins a file for each node in `directory`, which is made if it is not there.
    pub(crate) fn start(directory: &Path, nodes: usize) -> io::Result<Self> {
        std::fs::create_dir_all(directory)?;
        let mut outputs = Vec::with_capacity(nodes);
        for node in (0..nodes).map(Endpoint::Node) {
            let mut file = File::create(directory.join(format!("{node}.pcapng")))?;
            let mut beginning = Vec::new();
            pcapng::begin(&mut beginning, &node.to_string(), PEER_INTERFACE);
            file.write_all(&beginning)?;
            outputs.push(CaptureFile { file: Some(BufWriter::with_capacity(1 << 17, file)), unwritten: 0 });
        }
        let state = Arc::new(State {
            waiting_bytes: AtomicUsize::new(0),
            has_ended: AtomicBool::new(false),
            missing: std::iter::repeat_with(AtomicU64::default).take(nodes).collect(),
        });
        let (queue, records) = channel();
        let for_writer = Arc::clone(&state);
        let thread = std::thread::Builder::new().name("capture".to_owned());
        let writer = thread.spawn(move || for_writer.write(&records, outputs))?;
        Ok(Self { queue, state, writer: Some(writer) })
    }

    /// Notes a frame as `node` has sent it, and what became of it.
    pub(super) fn sent(&self, node: usize, time_ns: u64, frame: &[u8], comments: &[FrameComment]) {
        let comments = comments
            .iter()
            .map(|comment| format!("{} on the way to {}", comment.what, Endpoint::Node(comment.destination)));
        self.enqueue(node, frame, |buffer| {
            pcapng::frame(buffer, time_ns, Direction::Outbound, frame, comments);
        });
    }

    /// Notes a frame as it was handed to `node`.
    pub(crate) fn received(&self, node: usize, time_ns: u64, frame: &[u8]) {
        self.enqueue(node, frame, |buffer| {
            pcapng::frame(buffer, time_ns, Direction::Inbound, frame, [""; 0]);
        });
    }

    /// How many frames are missing in the files so far.
    pub(crate) fn missing_frames(&self) -> u64 {
        self.state.missing.iter().map(|missing| missing.load(Relaxed)).sum()
    }

    fn enqueue(&self, node: usize, frame: &[u8], write: impl FnOnce(&mut Vec<u8>)) {
        if self.state.waiting_bytes.load(Relaxed) + frame.len() > MAX_BYTES {
            self.state.missing[node].fetch_add(1, Relaxed);
            return;
        }
        let mut block = Vec::with_capacity(frame.len() + 128);
        write(&mut block);
        self.state.waiting_bytes.fetch_add(block.len(), Relaxed);
        // The writer is there for as long as we are.
        let _ = self.queue.send(Record { node, block });
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        self.state.has_ended.store(true, SeqCst);
        if let Some(writer) = self.writer.take() {
            writer.thread().unpark();
            let _ = writer.join();
        }
    }
}

/// The time that captures are told in: nanoseconds since 1970.
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

impl State {
    /// Writes until the end.
    fn write(&self, records: &Receiver<Record>, mut outputs: Vec<CaptureFile>) {
        loop {
            // Asked first, so that what comes before the end is not forgotten.
            let has_ended = self.has_ended.load(SeqCst);
            for Record { node, block } in records.try_iter() {
                self.waiting_bytes.fetch_sub(block.len(), Relaxed);
                outputs[node].unwritten += 1;
                self.try_write(node, &mut outputs[node], |file| file.write_all(&block));
            }
            for (node, output) in outputs.iter_mut().enumerate() {
                self.try_write(node, output, |file| {
                    if has_ended {
                        let mut end = Vec::new();
                        pcapng::end(&mut end, now(), self.missing[node].load(Relaxed));
                        file.write_all(&end)?;
                    }
                    file.flush()
                });
                self.missing[node]
                    .fetch_add(if output.file.is_none() { output.unwritten } else { 0 }, Relaxed);
                output.unwritten = 0;
            }
            if has_ended {
                return;
            }
            // Not by waiting for the queue: whoever fills it would have to wake us.
            std::thread::park_timeout(WRITE_EVERY);
        }
    }

    /// Gives a file up that cannot be written.
    fn try_write(
        &self,
        node: usize,
        output: &mut CaptureFile,
        write: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>,
    ) {
        if let Some(file) = &mut output.file
            && let Err(error) = write(file)
        {
            let node = Endpoint::Node(node);
            tracing::warn!(%node, %error, "a capture cannot be written; it ends here");
            output.file = None;
        }
    }
}
