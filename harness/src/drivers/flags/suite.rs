//! The additional flags of `suite`.

use std::fmt;
use std::path::PathBuf;

use clap::Args;

/// The maximum length of a campaign id, which is part of a directory name.
const MAX_ID_CHARS: usize = 100;

/// Additional flags of `stormglass suite`.
#[derive(Debug, Clone, Default, Args)]
#[non_exhaustive]
#[command(group = clap::ArgGroup::new("named").args(["campaign", "on"]).multiple(true))]
pub struct SuiteOptions {
    /// Name this execution of the suite, such as a date or a pipeline id; all shards and retries with
    /// this id count toward one result
    #[arg(long, value_name = "ID", value_parser = campaign_id, help_heading = "Campaign")]
    pub campaign: Option<String>,
    /// Base seed from which the runs get their seeds: a number, or `campaign` to derive it from the id
    /// [default: seeds count from 1]
    #[arg(long, value_name = "N", value_parser = base_seed, requires_if("campaign", "named"), help_heading = "Campaign")]
    pub seed: Option<BaseSeed>,
    /// Share of each case's planned runs that must have a result despite --budget, such as `80%`
    /// [default: one run]
    #[arg(long, value_name = "SHARE", value_parser = share, help_heading = "Campaign")]
    pub min_share: Option<f64>,
    /// Results of the previous campaign, for the trend and for the order and estimates of --budget; may
    /// be absent
    #[arg(long, value_name = "DIR", help_heading = "Campaign")]
    pub previous: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) kubernetes: super::kubernetes::KubernetesOptions,
}

/// The value of `suite --seed`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum BaseSeed {
    /// This number.
    Number(u64),
    /// A number derived from the campaign id.
    Campaign,
}

impl fmt::Display for BaseSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BaseSeed::Number(number) => number.fmt(f),
            BaseSeed::Campaign => f.write_str("campaign"),
        }
    }
}

fn base_seed(text: &str) -> Result<BaseSeed, &'static str> {
    match text {
        "campaign" => Ok(BaseSeed::Campaign),
        _ => text.parse().map(BaseSeed::Number).or(Err("write a number such as 20270131, or `campaign`")),
    }
}

fn campaign_id(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= MAX_ID_CHARS
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
    is_valid.then(|| text.to_owned()).ok_or_else(|| {
        format!("use 1 to {MAX_ID_CHARS} letters, digits, `.`, `_` and `-`, starting with a letter or digit")
    })
}

fn share(text: &str) -> Result<f64, &'static str> {
    // Dividing by 100 would round some percentages differently from the same share as a fraction.
    let share = match text.strip_suffix('%') {
        Some(percent) => format!("{}e-2", percent.trim_end()).parse::<f64>(),
        None => text.parse(),
    };
    share
        .ok()
        .filter(|share| (0.0..=1.0).contains(share))
        .ok_or("write a share from 0% to 100%, such as `80%`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentages_equal_fractions() {
        for tenths in 0..1000 {
            let fraction = share(&format!("0.{tenths:03}")).unwrap();
            assert_eq!(share(&format!("{}.{}%", tenths / 10, tenths % 10)), Ok(fraction));
        }
        for bad in ["", "%", "80", "101%", "-1%", "NaN", "0,8"] {
            assert!(share(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn campaign_ids_are_plain_directory_names() {
        for good in ["2027-01-31", "20493817265", "night_v1.2"] {
            assert_eq!(campaign_id(good).as_deref(), Ok(good));
        }
        for bad in ["", "..", "a/b", "-a", "a b", "ä", &"a".repeat(101)] {
            assert!(campaign_id(bad).is_err(), "{bad}");
        }
    }
}
