//! The flags of `suite --on kubernetes`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, value_parser};

use super::shard::MAX_SHARDS;
use crate::engine::flags::duration;

/// The flags that describe the Job.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Kubernetes")]
pub(crate) struct KubernetesOptions {
    /// Run the shards on a cluster through `kubectl`, then collect and merge their results
    #[arg(long, value_name = "ENGINE", value_parser = ["kubernetes"], requires = "image", conflicts_with_all = ["shard", "list"])]
    pub(crate) on: Option<String>,
    /// Number of shards, each in its own pod
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u64).range(1..=MAX_SHARDS as u64), requires = "on")]
    pub(crate) shards: u64,
    /// Image with `stormglass` and the servers under test
    #[arg(long, value_parser = image, requires = "on")]
    pub(crate) image: Option<String>,
    /// Secret with the login for the image's registry (repeatable)
    #[arg(long, value_name = "NAME", value_parser = name, requires = "on")]
    pub(crate) image_pull_secret: Vec<String>,
    /// Secret whose keys become environment variables of the shards (repeatable)
    #[arg(long, value_name = "NAME", value_parser = name, requires = "on")]
    pub(crate) env_secret: Vec<String>,
    /// Also send this file or directory to the pods (repeatable)
    #[arg(long, value_name = "PATH", requires = "on")]
    pub(crate) include: Vec<PathBuf>,
    /// Send no files, because the image has a copy of the current directory at DIR
    #[arg(long, value_name = "DIR", value_parser = absolute, requires = "on", conflicts_with = "include")]
    pub(crate) workdir: Option<String>,
    /// Kubeconfig file [default: as for kubectl]
    #[arg(long, value_name = "FILE", requires = "on")]
    pub(crate) kubeconfig: Option<String>,
    /// Context of the kubeconfig [default: the current one]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new(), requires = "on")]
    pub(crate) context: Option<String>,
    /// Namespace of the Job [default: that of the context]
    #[arg(long, value_name = "NAME", value_parser = name, requires = "on")]
    pub(crate) namespace: Option<String>,
    /// Name of the suite in the names of objects and on the volume [default: that of its file]
    #[arg(long, value_parser = name, requires = "on")]
    pub(crate) name: Option<String>,
    /// Existing PersistentVolumeClaim for the results [default: a temporary one]
    #[arg(long, value_name = "NAME", value_parser = name, requires = "on", conflicts_with_all = ["storage_class", "volume_size"])]
    pub(crate) volume_claim: Option<String>,
    /// Storage class of the temporary claim [default: that of the cluster]
    #[arg(long, value_name = "NAME", value_parser = name, requires = "on")]
    pub(crate) storage_class: Option<String>,
    /// Size of the temporary claim
    #[arg(long, value_name = "SIZE", default_value = "20Gi", value_parser = size, requires = "on")]
    pub(crate) volume_size: String,
    /// Run all pods on one node, for storage without ReadWriteMany
    #[arg(long, requires = "on")]
    pub(crate) single_node: bool,
    /// CPU request and limit of each pod
    #[arg(long, value_name = "CORES", default_value = "2", value_parser = cores, requires = "on")]
    pub(crate) cpu: String,
    /// Memory request and limit of each pod
    #[arg(long, value_name = "SIZE", default_value = "4Gi", value_parser = size, requires = "on")]
    pub(crate) memory: String,
    /// Use only nodes with this label (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = label, requires = "on")]
    pub(crate) node_selector: Vec<(String, String)>,
    /// Also use nodes that have a taint with this key (repeatable)
    #[arg(long, value_name = "KEY", value_parser = key, requires = "on")]
    pub(crate) toleration: Vec<String>,
    /// Maximum number of shards that run at once [default: all]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..), requires = "on")]
    pub(crate) parallelism: Option<u64>,
    /// Time after which Kubernetes stops the Job
    #[arg(long, value_name = "TIME", default_value = "6h", value_parser = duration, requires = "on")]
    pub(crate) deadline: Duration,
    /// How long to wait while no pod can start or the API server is unreachable
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration, requires = "on")]
    pub(crate) start_timeout: Duration,
    /// Print the manifest instead of submitting it; needs no cluster
    #[arg(long, requires = "on", conflicts_with_all = ["json", "previous"])]
    pub(crate) print: bool,
    /// Print a CronJob that starts a new campaign at these times (UTC), such as '0 2 * * *'
    #[arg(long, value_name = "CRON", value_parser = schedule, requires = "print", conflicts_with = "campaign")]
    pub(crate) schedule: Option<String>,
}

fn accept(text: &str, is_valid: bool, remedy: &str) -> Result<String, String> {
    if is_valid { Ok(text.to_owned()) } else { Err(remedy.to_owned()) }
}

/// Returns whether `text` consists of letters and digits, with `inner` characters only between them.
fn is_word(text: &str, inner: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(plain) && text.ends_with(plain) && text.chars().all(|c| plain(c) || inner.contains(c))
}

fn name(text: &str) -> Result<String, String> {
    let is_valid = is_word(text, "-.") && text.len() <= 253 && !text.contains(char::is_uppercase);
    accept(
        text,
        is_valid,
        "write a Kubernetes name: lowercase letters and digits, with `-` or `.` between them",
    )
}

fn image(text: &str) -> Result<String, String> {
    let is_valid = !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic()) && !text.contains("://");
    accept(text, is_valid && !text.ends_with(':'), "write an image such as `registry.example.org/tests:1.4`")
}

fn absolute(text: &str) -> Result<String, String> {
    accept(text, text.starts_with('/'), "write an absolute path in the image, such as `/src`")
}

fn is_quantity(text: &str, units: &[&str]) -> bool {
    let (number, unit) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    units.contains(&unit) && number.parse::<f64>().is_ok_and(|number| number > 0.0)
}

/// Requires a unit, because Kubernetes reads `512` as bytes and `512m` as half a byte.
fn size(text: &str) -> Result<String, String> {
    accept(
        text,
        is_quantity(text, &["Ki", "Mi", "Gi", "Ti", "k", "M", "G", "T"]),
        "write a size such as `512Mi` or `4Gi`",
    )
}

fn cores(text: &str) -> Result<String, String> {
    accept(text, is_quantity(text, &["", "m"]), "write a number of cores such as `2`, `0.5` or `500m`")
}

fn key(text: &str) -> Result<String, String> {
    accept(text, is_word(text, "-_./"), "write only the key, such as `dedicated` or `example.org/spot`")
}

fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if key(name).is_ok() && (value.is_empty() || is_word(value, "-_.")) => {
            Ok((name.to_owned(), value.to_owned()))
        }
        _ => Err("write one label, such as `kubernetes.io/arch=amd64`".to_owned()),
    }
}

fn schedule(text: &str) -> Result<String, String> {
    const MONTHS: &str = "jan feb mar apr may jun jul aug sep oct nov dec";
    const FIELDS: [(usize, usize, &str); 5] =
        [(0, 59, ""), (0, 23, ""), (1, 31, ""), (1, 12, MONTHS), (0, 6, "sun mon tue wed thu fri sat")];
    let is_field = |(field, (min, max, names)): (&&str, (usize, usize, &str))| {
        let value = |word: &str| {
            let named = names.split_whitespace().position(|name| name.eq_ignore_ascii_case(word));
            named.map(|at| min + at).or(word.parse().ok()).filter(|value| (min..=max).contains(value))
        };
        field.split(',').all(|item| {
            let (range, step) = item.split_once('/').unwrap_or((item, "1"));
            let (from, to) = range.split_once('-').unwrap_or((range, range));
            step.parse::<u32>().is_ok_and(|step| step > 0)
                && (matches!(range, "*" | "?") || value(from).is_some() && value(from) <= value(to))
        })
    };
    let fields: Vec<&str> = text.split_whitespace().collect();
    let is_valid = match fields[..] {
        ["@hourly" | "@daily" | "@midnight" | "@weekly" | "@monthly" | "@yearly" | "@annually"] => true,
        _ => fields.len() == FIELDS.len() && fields.iter().zip(FIELDS).all(is_field),
    };
    accept(
        &fields.join(" "),
        is_valid,
        "write minute, hour, day, month and weekday (0 to 6), such as '0 2 * * *', or `@daily`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules_are_those_of_a_cron_job() {
        for text in ["0 2 * * *", " */15  0-6/2 1,15 JAN-jun mon-fri\r\n", "0 0 ? * 0", "@daily"] {
            assert!(schedule(text).is_ok(), "{text}");
        }
        for text in [
            "",
            "0 2 * *",
            "0 0 2 * * *",
            "0 24 * * *",
            "0 0 * * 7",
            "*/0 * * * *",
            "5-1 * * * *",
            "H 2 * * *",
            "TZ=UTC 0 2 * * *",
            "@reboot",
        ] {
            assert!(schedule(text).is_err(), "{text}");
        }
    }
}
