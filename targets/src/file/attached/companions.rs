//! Recognizes the services that accompany servers: Sentinels and setup steps.

use super::products::{looks_like_sentinel, product_of};
use crate::adapter::attachment::ServiceOutline;
use crate::clients::product::Product;

/// Parts of the usual names of setup steps.
const SETUP_WORDS: [&str; 9] =
    ["init", "setup", "creat", "bootstrap", "provision", "configur", "join", "migrat", "seed"];

pub(super) fn is_sentinel(product: &Product, service: &ServiceOutline) -> bool {
    product.has_sentinels && looks_like_sentinel(service)
}

/// Returns whether a service seems to prepare others and exit, although no service waits for that.
pub(super) fn is_setup_step(service: &ServiceOutline) -> bool {
    let has_name = SETUP_WORDS.iter().any(|word| service.name.contains(word));
    // NATS has a flag `--cluster` too.
    let forms_cluster = service.command.join(" ").contains("--cluster create");
    let may_exit = !service.restart.is_some_and(|policy| policy.after_success);
    let product = product_of(service);
    let is_tool = product.is_some_and(|product| product.is_tool_in(service));
    let follows_others =
        !service.needs.is_empty() && !product.is_some_and(|product| product.is_started_by(service));
    is_tool || (has_name || forms_cluster) && may_exit && service.ports.is_empty() && follows_others
}
