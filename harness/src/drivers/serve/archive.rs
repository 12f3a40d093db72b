//! Streams a run as a zip file, because a run may not fit in memory.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{Path as AxumPath, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use tokio::sync::mpsc::{Sender, channel};
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::guard::resolve;
use super::{HttpError, Site};

const CHUNK_BYTES: usize = 128 << 10;
/// The number of chunks buffered for a slow client.
const MAX_QUEUED_CHUNKS: usize = 8;
/// The maximum directory depth in the archive.
const MAX_DEPTH: usize = 12;

/// Handles `GET /zip/{run}`.
pub(super) async fn zip(
    State(site): State<Arc<Site>>,
    AxumPath(run): AxumPath<String>,
) -> Result<Response, HttpError> {
    let dir = resolve(&site.root, &run)?;
    if !dir.is_dir() || dir == site.root {
        return Err(HttpError::not_found(format!("{run} is not a run")));
    }
    let name: String =
        run.chars().map(|c| if c.is_ascii_alphanumeric() || c == '-' { c } else { '-' }).collect();
    let (chunks, mut sent) = channel::<io::Result<Bytes>>(MAX_QUEUED_CHUNKS);
    tokio::task::spawn_blocking(move || {
        let failures = chunks.clone();
        if let Err(error) = pack(&dir, chunks) {
            // Abort the response, so that the client does not mistake it for a complete file.
            let _ = failures.blocking_send(Err(error));
        }
    });
    let body = Body::from_stream(stream::poll_fn(move |context| sent.poll_recv(context)));
    let headers = [
        (header::CONTENT_TYPE, "application/zip".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}.zip\"")),
    ];
    Ok((headers, body).into_response())
}

/// A writer that feeds the response body.
struct Pipe(Sender<io::Result<Bytes>>);

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
        sent.map(|()| bytes.len()).map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn pack(dir: &Path, chunks: Sender<io::Result<Bytes>>) -> io::Result<()> {
    let mut archive = ZipWriter::new_stream(BufWriter::with_capacity(CHUNK_BYTES, Pipe(chunks)));
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    add(&mut archive, dir, &name, MAX_DEPTH)?;
    archive.finish()?.into_inner().flush()
}

fn add<W: Write + io::Seek>(
    archive: &mut ZipWriter<W>,
    dir: &Path,
    name: &str,
    depth: usize,
) -> io::Result<()> {
    let mut entries: Vec<_> = fs::read_dir(dir)?.collect::<io::Result<_>>()?;
    entries.sort_by_key(|entry| entry.file_name());
    for entry in entries {
        let name = format!("{name}/{}", entry.file_name().to_string_lossy());
        let kind = entry.file_type()?;
        if kind.is_dir() && depth > 0 {
            add(archive, &entry.path(), &name, depth - 1)?;
        } else if kind.is_file() {
            let file = File::open(entry.path())?;
            // The file may grow while it is read.
            let length = file.metadata()?.len();
            let options = SimpleFileOptions::default().large_file(length >= u64::from(u32::MAX));
            archive.start_file(name, options)?;
            io::copy(&mut file.take(length), archive)?;
        }
    }
    Ok(())
}
