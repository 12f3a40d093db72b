//! The health check of a service that needs Redis. With BROKEN=1, it has a bug that only a fault shows.

use std::io::{self, BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_millis(500);

pub fn is_up(address: &str) -> bool {
    if std::env::var("BROKEN").is_ok_and(|value| value == "1") {
        // The bug: the kernel also accepts connections for a server that hangs.
        return TcpStream::connect(address).is_ok();
    }
    ping(address).is_ok_and(|reply| reply == "+PONG\r\n")
}

fn ping(address: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"PING\r\n")?;
    let mut reply = String::new();
    BufReader::new(stream).read_line(&mut reply)?;
    Ok(reply)
}
