//! Packet capture, with one file per node.
//!
//! The switch queues frames for a writer thread. If the writer falls behind, frames are omitted and
//! counted. The switch never blocks, not even on a lock.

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

/// The maximum size of the queue, over all nodes.
const MAX_BYTES: usize = 32 << 20;
/// The flush interval. It is short so that the files can be read during a run.
const WRITE_EVERY: Duration = Duration::from_millis(50);

/// A running capture. Dropping it flushes the remaining frames.
#[derive(Debug)]
pub(crate) struct Capture {
    queue: Sender<Record>,
    state: Arc<State>,
    writer: Option<JoinHandle<()>>,
}

/// The state shared by the switch and the writer.
#[derive(Debug)]
struct State {
    waiting_bytes: AtomicUsize,
    has_ended: AtomicBool,
    /// The number of omitted frames for each node.
    missing: Vec<AtomicU64>,
}

/// An encoded frame for a node's file.
#[derive(Debug)]
struct Record {
    node: usize,
    block: Vec<u8>,
}

struct CaptureFile {
    /// `None` after a write error.
    file: Option<BufWriter<File>>,
    /// The number of frames since the last flush.
    unwritten: u64,
}

/// A packet comment that says what happened to a frame on one link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameComment {
    pub(crate) destination: usize,
    pub(crate) what: &'static str,
}

impl Capture {
    /// Creates a file for each node, and the directory if necessary.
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

    /// Records a frame sent by `node`, with comments on what happened to it.
    pub(super) fn sent(&self, node: usize, time_ns: u64, frame: &[u8], comments: &[FrameComment]) {
        let comments = comments
            .iter()
            .map(|comment| format!("{} on the way to {}", comment.what, Endpoint::Node(comment.destination)));
        self.enqueue(node, frame, |buffer| {
            pcapng::frame(buffer, time_ns, Direction::Outbound, frame, comments);
        });
    }

    /// Records a frame delivered to `node`.
    pub(crate) fn received(&self, node: usize, time_ns: u64, frame: &[u8]) {
        self.enqueue(node, frame, |buffer| {
            pcapng::frame(buffer, time_ns, Direction::Inbound, frame, [""; 0]);
        });
    }

    /// Returns the number of frames omitted so far.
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
        // The writer runs until `self` is dropped.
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

/// Returns a capture timestamp, in nanoseconds since the Unix epoch.
pub(crate) fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64)
}

impl State {
    /// Writes queued frames until the capture ends.
    fn write(&self, records: &Receiver<Record>, mut outputs: Vec<CaptureFile>) {
        loop {
            // Read the flag before draining the queue, so that no final frames are missed.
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
            // Poll rather than block on the queue, so that the switch never has to wake this thread.
            std::thread::park_timeout(WRITE_EVERY);
        }
    }

    /// Runs `write` and abandons the file if it fails.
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
            tracing::warn!(%node, %error, "cannot write the packet capture; stopping it for this node");
            output.file = None;
        }
    }
}
