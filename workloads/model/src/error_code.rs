//! Finds a protocol's code in the text of an error, for client programs that give no other.

/// A number after one of these words is a code.
const BEFORE_CODE: [&str; 8] = ["http", "status", "code", "error", "err", "errno", "statuscode", "httperror"];
const MAX_CODE_DIGITS: usize = 5;

/// Returns the code, if it can be the status of an HTTP error.
pub fn as_status(code: &str) -> Option<u16> {
    code.parse().ok().filter(|status| (400..600).contains(status))
}

/// Finds the code in the error of a client program, as in `HTTP 503`, `status code 503` or `503 Server Error`.
pub fn code_in(error: &str) -> Option<&str> {
    let is_separator = |c: char| c.is_whitespace() || ":=,;()[]{}<>\"'".contains(c);
    let mut words = error.split(is_separator).filter(|word| !word.is_empty()).peekable();
    let mut previous: Option<&str> = None;
    while let Some(word) = words.next() {
        let number = word.trim_end_matches('.');
        let is_number =
            (1..=MAX_CODE_DIGITS).contains(&number.len()) && number.bytes().all(|it| it.is_ascii_digit());
        if is_number {
            let is_announced = previous.is_some_and(|previous| {
                let name = previous.split('/').next().unwrap_or_default().replace('_', "");
                BEFORE_CODE.iter().any(|known| name.eq_ignore_ascii_case(known))
            });
            let has_reason = words.peek().is_some_and(|next| next.starts_with(char::is_uppercase));
            let stands_alone = previous.is_none() || error.contains(&format!("({number})"));
            if is_announced || as_status(number).is_some() && (stands_alone || has_reason) {
                return Some(number);
            }
        }
        previous = Some(word);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::code_in;

    #[test]
    fn a_code_is_found_in_the_wordings_of_common_libraries() {
        for error in [
            "HTTP 503",
            "Request failed with status code 503",
            "HTTPError: 503 Server Error: Service Unavailable for url: http://10.0.0.1:8000/409",
            "HTTP Error 503: Service Unavailable",
            "Server error '503 Service Unavailable' for url 'http://api/orders'",
            "Response code 503 (Service Unavailable)",
            "503, message='Service Unavailable', url='http://api'",
            "HTTP/1.1 503 Service Unavailable",
            r#"{"status_code":503,"retry":409}"#,
            "unexpected status: 503.",
            "The remote server returned an error (503)",
            "Anfrage fehlgeschlagen (503)",
        ] {
            assert_eq!(code_in(error), Some("503"), "{error}");
        }
    }

    #[test]
    fn a_count_or_a_time_is_no_code() {
        for error in
            ["only 409 left", "no response within 500 ms", "3 left", "dial tcp 10.0.0.1:443: refused"]
        {
            assert_eq!(code_in(error), None, "{error}");
        }
    }
}
