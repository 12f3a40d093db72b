//! Renders a hunt as an HTML page that links to the report of each finding.

use serde_json::{Value, json};

use super::{Finding, Hunt};
use crate::collections::suite::address;
use crate::judgement::known::wanted::as_toml;
use crate::outputs::page::{Page, script_json};
use crate::text::words::upper_first;
use crate::text::{visible, visible_command};

impl Hunt {
    /// Renders `index.html`.
    pub fn page(&self) -> String {
        // A stored name must not become a link to another site.
        let folder =
            |finding: &Finding| finding.folder.as_ref().map(|folder| format!("./{}", address(folder)));
        let related = |finding: &Finding| {
            json!({
                "title": visible(finding.heading()),
                "fingerprint": visible(&finding.fingerprint),
                "runs": finding.count,
                "folder": folder(finding),
            })
        };
        let finding = |(finding, others): (&Finding, Vec<&Finding>)| {
            json!({
                "fingerprint": visible(&finding.fingerprint),
                "title": visible(finding.heading()),
                "sentence": visible(&finding.sentence),
                "remark": finding.remark().as_deref().map(visible),
                "sign": finding.sign(),
                "caveat": finding.caveat(),
                "entries": as_toml(&Vec::from_iter([&finding].into_iter().chain(&others).filter_map(|it| it.wanted_entry()))),
                "frequency": self.frequency(finding),
                "shrunk": finding.shrinking().map(visible),
                "rerun": visible_command(&finding.rerun),
                "folder": folder(finding),
                "also": others.into_iter().map(related).collect::<Vec<Value>>(),
            })
        };
        let (title, effort) =
            (format!("Hunt of {}: {}", visible(&self.target), self.verdict()), self.effort());
        let data = json!({
            "title": title,
            "exit_code": self.exit_code,
            "command": visible(&self.command),
            "seed": self.seed.to_string(),
            "effort": effort,
            "speed": self.speed(),
            "coverage": Vec::from_iter(self.coverage().iter().map(|line| upper_first(line) + ".")),
            "damage": Vec::from_iter(self.damage_lines().iter().map(|line| visible(line))),
            "remarks": Vec::from_iter(self.remarks().iter().map(|line| format!("{}.", visible(line)))),
            "doubt": self.doubt().as_deref().map(visible),
            "findings": self.listed().into_iter().map(finding).collect::<Vec<Value>>(),
            "workloads": self.workloads,
            "varieties": self.reached_varieties(),
            "cells": self.cells,
            "gaps": self.gaps(),
        });
        Page {
            title: &title,
            summary: &effort,
            data: &script_json(&data),
            module: "hunt.js",
            allows_fetch: false,
        }
        .render()
    }
}
