//! The existing servers of a run: how to log in, and which servers are known so far.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use checkers::Name;
use futures_util::future::join_all;
use model::key_group::Layout;
use serving::internal::CollectTree;
use tokio::sync::OnceCell;

use super::contact::{self, Found, Purpose};
use super::entrances::{Connected, SoundAddress};
use super::known::{Known, Server, Topology};
use super::login::Login;
use super::options::Store;
use super::report::{Role, within};
use super::sentinel::{MAX_SENTINELS, Sentinels, View};
use super::settings::{Access, Settings, mention};
use super::survey::{MAX_SERVERS, Survey, is_foreign_loopback, peers, resolve};
use crate::clients::connect_limit;
use crate::clients::error::ClientError;
use crate::clients::etcd::EtcdClient;
use crate::clients::protocol::Protocol;
use crate::clients::redis::RedisProtocol;
use crate::clients::redis::shards::{self, Slots};
use crate::clients::store_client::Directory;
use crate::io::route;
use crate::types::{Contact, Kind, NodeStatus, OptionError};

/// The pause between two discoveries that failing clients ask for.
const REFRESH_PAUSE: Duration = Duration::from_secs(1);

/// So many key groups miss one of four hidden shards in 4 of 1,000 runs.
const HIDDEN_GROUPS: u32 = 24;

/// A system of existing servers.
pub struct System {
    settings: Settings,
    /// The login that the servers in containers have accepted. It replaces that of the settings.
    adopted: OnceLock<Access>,
    contact: OnceCell<Contact>,
    known: Mutex<Known>,
}

impl System {
    pub(crate) fn new(settings: Settings) -> Self {
        let mut known = Known::default();
        for (index, address) in settings.addresses().iter().enumerate() {
            known.add(&format!("n{}", index + 1), address);
        }
        System { settings, adopted: OnceLock::new(), contact: OnceCell::new(), known: Mutex::new(known) }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn access(&self) -> &Access {
        match &self.settings.fallback {
            Some(Ok(fallback)) if self.known().uses_fallback => fallback,
            _ => self.adopted.get().unwrap_or(&self.settings.access),
        }
    }

    /// Takes the login of a `trial`, and the `addresses` at which that has begun.
    pub(crate) fn adopt(&self, trial: System, addresses: Vec<String>) {
        let uses_fallback = trial.known().uses_fallback;
        let fallback = trial.settings.fallback.and_then(Result::ok).filter(|_| uses_fallback);
        let _ = self.adopted.set(fallback.unwrap_or(trial.settings.access));
        self.begin_at(addresses);
    }

    /// Returns the login with the variables of `redis-cli` or `etcdctl`, if any is set.
    pub(super) fn fallback(&self) -> Option<&Access> {
        self.settings.fallback.as_ref()?.as_ref().ok()
    }

    /// Makes the first contact begin at containers, each given as `NODE:PORT`. The servers get the names of the nodes.
    pub(crate) fn begin_at(&self, addresses: Vec<String>) {
        self.settings.set_found(addresses);
    }

    pub(crate) fn mismatch(&self) -> Option<String> {
        self.known().mismatch.clone()
    }

    /// Contacts the endpoints and discovers the other servers. After a success, it does nothing more.
    ///
    /// # Errors
    /// Fails if no server answers, one refuses the login, or they are not one system.
    pub async fn connect(&self) -> Result<(), OptionError> {
        self.connect_for(Purpose::Cleanup).await
    }

    /// The same, and refuses an address that scatters an application's writes.
    pub(crate) async fn connect_for_run(&self) -> Result<(), OptionError> {
        self.connect_for(Purpose::Run).await
    }

    async fn connect_for(&self, purpose: Purpose) -> Result<(), OptionError> {
        let contact = self.contact.get_or_try_init(|| self.first_contact(purpose)).await;
        contact.map(drop).map_err(|reason| OptionError { reason })
    }

    async fn first_contact(&self, purpose: Purpose) -> Result<Contact, String> {
        let settings = &self.settings;
        let mut access = self.adopted.get().unwrap_or(&settings.access);
        let mut known = Known::default();
        let mut found = contact::first(settings, access, purpose).await;
        if let (Err(error), Some(fallback)) = (&found, &settings.fallback)
            && asks_for_login(settings.kind, error)
        {
            access = fallback.as_ref().map_err(String::clone)?;
            known.uses_fallback = true;
            found = contact::first(settings, access, purpose).await;
        }
        self.known().mismatch = found.as_ref().err().and_then(|error| error.mismatch.clone());
        let Found { survey, sentinels, warnings, fronts, sound, reader } =
            found.map_err(|error| mention(&access.variables, error.message))?;
        let mut addresses =
            Vec::from_iter(fronts.iter().filter(|it| survey.aliases.contains_key(*it)).cloned());
        addresses.extend(survey.members.iter().map(|member| member.address.clone()));
        checkers::internal::cold::sort_by_key(&mut addresses, |it| {
            fronts.iter().take_while(|front| *front != it).count()
        });
        known.fronts.clone_from(&fronts);
        for (index, address) in addresses.iter().enumerate() {
            let name = match settings.found().and(route::split(address)) {
                // A container can have several servers.
                Some((node, _)) if known.servers.iter().any(|it| it.name.as_str() == node) => address.clone(),
                Some((node, _)) => node.to_owned(),
                None => format!("n{}", index + 1),
            };
            known.add(&name, address);
        }
        known.primaries = primaries(&known.update(&survey)).len();
        for (peer, _) in
            survey.problems.iter().filter(|(peer, _)| settings.addresses().contains(&peer.address))
        {
            if settings.independent {
                // A dead server still counts towards the size of a majority.
                known.add(&peer.address, &peer.address);
            } else {
                known.hints.insert(peer.address.clone());
            }
        }
        known.is_part_of_system = settings.found().is_some()
            && survey.problems.iter().any(|(peer, _)| survey.member(peer).is_none());
        known.has_hidden_members = settings.kind == Kind::Etcd
            && survey.members.iter().any(|member| {
                let is_proxy = member.id.is_none();
                is_proxy || !settings.discover && member.voters.len() > addresses.len()
            });
        known.topology = match settings.kind {
            Kind::Etcd => Topology::Etcd,
            _ if settings.independent => Topology::Independent,
            _ if sentinels.is_some() => Topology::Sentinel,
            _ if survey.members.iter().any(|member| member.sharded) => Topology::Cluster,
            _ if survey
                .members
                .iter()
                .any(|member| !member.peers.is_empty() || member.role == Role::Replica) =>
            {
                Topology::Replicated
            }
            _ => Topology::Single,
        };
        let reading = match known.topology {
            _ if !fronts.is_empty() => Some(format!(
                "all clients go through {}, as through a balancer or proxy; --opt front=false lets them go around",
                fronts.join(" and ")
            )),
            Topology::Sentinel => Some("clients ask the Sentinels for the primary".to_owned()),
            Topology::Cluster => Some("the endpoint is a seed, and clients go to every shard".to_owned()),
            _ if addresses.len() > settings.addresses().len() => Some(
                "the endpoint is a member, and clients use the others too; --opt front=true keeps them to it"
                    .to_owned(),
            ),
            _ => None,
        };
        let of_reader = reader.as_ref().map(|address| format!("{address} is tested as a reader endpoint"));
        let reading =
            reading.into_iter().chain(of_reader).reduce(|first, second| format!("{first}; {second}"));
        *self.known() = Known { sentinels, sound, reader, ..known };
        Ok(Contact { addresses, warnings, fronts, reading })
    }

    pub(crate) fn contact(&self) -> Option<&Contact> {
        self.contact.get()
    }

    /// Returns what the first contact found that the user should know, such as dead members.
    pub fn warnings(&self) -> Vec<String> {
        self.contact().map(|contact| contact.warnings.clone()).unwrap_or_default()
    }

    /// Repeats the discovery. Returns the distinct servers that answer now, with their current roles.
    pub(crate) async fn rediscover(&self) -> Vec<Server> {
        let limit = self.settings.limit;
        let mut survey = Survey::new(&self.access().store, limit);
        let sentinels = self.sentinels();
        let mut views = Vec::new();
        if let Some(sentinels) = &sentinels {
            for address in &sentinels.addresses {
                views.push(
                    async move { (sentinels.view(address, limit).await, resolve(address, limit).await) },
                );
            }
        }
        // A server keeps its own address if a front leads to it too.
        let fronts = self.fronts();
        let all = Vec::from_iter(self.known().servers.iter().map(|server| server.address.clone()));
        let (given, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|it| fronts.contains(it));
        let servers = peers(others.into_iter().chain(given));
        let (reports, views) = tokio::join!(survey.ask(servers), join_all(views));
        reports.into_iter().for_each(|report| survey.admit(report));
        survey.asked.extend(self.known().excluded.iter().cloned());
        survey.hints = peers(self.known().hints.clone());
        let mut candidates = self.settings.addresses();
        for (view, announcer) in views {
            let View { servers, sentinels } = view.unwrap_or_default();
            let announced = sentinels.into_iter().take(MAX_SENTINELS).map(|peer| peer.address);
            candidates.extend(
                announced.filter(|it| self.settings.discover && !is_foreign_loopback(it, &announcer)),
            );
            survey.exclude_foreign_loopback(&servers, &announcer);
            survey.monitored.extend(servers);
        }
        if self.settings.discover {
            survey.expand().await;
        } else {
            let returned = survey.ask(survey.hints.clone()).await;
            survey.admit_related(returned);
        }
        if let Some(sentinels) = &sentinels {
            self.admit_sentinels(sentinels, candidates, &survey).await;
        }
        self.known().update(&survey)
    }

    /// Adds those that have started since the first contact and monitor this system. A drill can replace them all.
    async fn admit_sentinels(&self, known: &Sentinels, candidates: Vec<String>, survey: &Survey<'_>) {
        let is_server = |address: &String| survey.members.iter().any(|it| it.address == *address);
        let is_new = |it: &String| !known.addresses.contains(it) && !is_server(it);
        let new = candidates.into_iter().filter(is_new).collect_set();
        let views = join_all(new.iter().map(|address| known.view(address, survey.limit))).await;
        let is_related = |view: &View| view.servers.iter().any(|peer| survey.member(peer).is_some());
        let joined = new.into_iter().zip(views).filter(|(_, view)| view.as_ref().is_ok_and(is_related));
        for (address, _) in joined {
            if let Some(Sentinels { addresses, .. }) = &mut self.known().sentinels
                && !addresses.contains(&address)
                && addresses.len() < MAX_SERVERS
            {
                addresses.push(address);
            }
        }
    }

    /// Fails while a Redis failover is incomplete. Servers that are down are no obstacle, because the
    /// harness cannot start them.
    pub(crate) async fn settled(&self) -> Result<(), String> {
        if !matches!(self.topology(), Topology::Replicated | Topology::Sentinel) {
            return Ok(());
        }
        let primaries = primaries(&self.rediscover().await);
        let expected = if self.topology() == Topology::Sentinel { 1 } else { self.known().primaries.max(1) };
        match primaries.len() {
            0 => Err("no node is primary".to_owned()),
            count if count > expected => Err(format!("{} each claim to be primary", primaries.join(" and "))),
            _ => Ok(()),
        }
    }

    /// Returns whether a Redis outside the selected containers has taken over. Clients must not follow it there.
    #[doc(hidden)]
    pub async fn has_primary_outside(&self) -> bool {
        if self.kind() != Kind::Redis || !self.known().is_part_of_system {
            return false;
        }
        let answering = self.rediscover().await;
        // A primary that is only down is the system's failure.
        answering.len() == self.servers().len() && primaries(&answering).len() < self.known().primaries
    }

    pub(crate) async fn status(&self, address: &str) -> Result<NodeStatus, ClientError> {
        let asked = async {
            match self.redis() {
                Some(redis) if self.hides_roles() => {
                    redis.dialer.dial(address).await?.exchange(&["PING"]).await?;
                    Ok(NodeStatus { primary: true, term: None, leader: None, applied: None })
                }
                _ => self.protocol().status(address).await,
            }
        };
        let status = within(self.settings.limit, asked).await?;
        Ok(NodeStatus { primary: status.primary && !self.is_only_front(address), ..status })
    }

    pub(crate) fn fronts(&self) -> Vec<String> {
        self.known().fronts.clone()
    }

    /// Returns the addresses to [sample](Self::sample) after a run.
    #[doc(hidden)]
    pub fn sound_addresses(&self) -> Vec<SoundAddress> {
        self.known().sound.clone()
    }

    /// Opens about twenty connections, one at a time.
    #[doc(hidden)]
    pub async fn sample(&self, sound: &SoundAddress) -> Connected {
        let entrances = Vec::from_iter(self.known().entrances().map(|server| server.address.clone()));
        sound.sample(&self.access().store, &entrances, self.limit()).await
    }

    pub(crate) fn rotates(&self) -> bool {
        self.settings.rotates
    }

    pub(crate) fn reader(&self) -> Option<String> {
        self.known().reader.clone()
    }

    /// Returns the fronts that are not among the [servers](Self::servers).
    pub(crate) fn pure_fronts(&self) -> Vec<Server> {
        self.known().servers.iter().filter(|server| server.is_only_front).cloned().collect()
    }

    pub(crate) fn is_only_front(&self, address: &str) -> bool {
        self.known().servers.iter().any(|server| server.is_only_front && server.address == address)
    }

    /// Returns whether each connection to this address can show another member, which has no entry of its own.
    pub(crate) fn is_etcd_proxy(&self, address: &str) -> bool {
        let known = self.known();
        known.has_hidden_members && known.fronts.iter().any(|front| front == address)
    }

    pub(crate) fn has_demoted_connection(&self) -> bool {
        self.known().has_demoted_connection
    }

    /// Returns the addresses that clients may use.
    pub(crate) fn entrances(&self) -> Vec<Server> {
        self.known().entrances().cloned().collect()
    }

    /// Returns `None` unless the keys may be on several shards.
    pub(crate) async fn shards(self: &Arc<Self>, known: &Layout) -> Option<Layout> {
        let redis = self.redis().filter(|_| !self.settings.independent)?;
        let hidden = || shards::hidden(self.settings.key_groups.unwrap_or(HIDDEN_GROUPS));
        if self.topology() != Topology::Cluster {
            return (self.hides_roles() || self.settings.key_groups.is_some()).then(hidden);
        }
        let mut servers = Vec::from_iter(self.servers().into_iter().map(|server| server.address));
        servers.rotate_left(self.next_answering(0));
        let name_of =
            |announced: String| self.locate(&announced).map_or(announced, |(name, _)| name.to_string());
        let slots = Slots::ask(&redis.dialer, &servers, &name_of).await;
        Some(slots.and_then(|slots| slots.layout(self.prefix(), &known.groups)).unwrap_or_else(hidden))
    }

    /// Returns whether the servers are proxies that cannot be asked for a role.
    fn hides_roles(&self) -> bool {
        self.contact().is_some() && self.known().servers.iter().all(|server| server.role == Role::Unknown)
    }

    pub(crate) fn has_hidden_members(&self) -> bool {
        self.known().has_hidden_members
    }

    pub(crate) fn kind(&self) -> Kind {
        self.settings.kind
    }

    /// Returns the time limit for one request of the harness.
    pub(crate) fn limit(&self) -> Duration {
        self.settings.limit
    }

    /// Returns the prefix of the run's keys.
    pub(crate) fn prefix(&self) -> &str {
        &self.settings.prefix
    }

    pub(crate) fn topology(&self) -> Topology {
        self.known().topology
    }

    pub(crate) fn login(&self) -> &Login {
        &self.access().login
    }

    pub(crate) fn sentinels(&self) -> Option<Sentinels> {
        self.known().sentinels.clone()
    }

    /// Returns every server known so far. The nodes of the run are first.
    pub(crate) fn servers(&self) -> Vec<Server> {
        self.known().servers.iter().filter(|server| !server.is_only_front).cloned().collect()
    }

    /// Returns the index of the first entrance from `start` on that answered the latest survey, or `start`.
    pub(crate) fn next_answering(&self, start: usize) -> usize {
        let known = self.known();
        let servers = Vec::from_iter(known.entrances());
        let mut order = (0..servers.len()).map(|step| (start + step) % servers.len());
        order.find(|index| known.answering.contains(&servers[*index].address)).unwrap_or(start)
    }

    /// Returns the address of the node `name`.
    pub(crate) fn address(&self, name: &str) -> Option<String> {
        self.known()
            .servers
            .iter()
            .find(|server| server.name.as_str() == name)
            .map(|server| server.address.clone())
    }

    /// Returns the address to dial for one that a server announces.
    pub(crate) fn resolve(&self, announced: &str) -> String {
        self.known().aliases.get(announced).map_or(announced, String::as_str).to_owned()
    }

    pub(crate) fn redis(&self) -> Option<&RedisProtocol> {
        match &self.access().store {
            Store::Redis(redis) => Some(redis),
            Store::Etcd(_) => None,
        }
    }

    pub(crate) fn etcd(&self) -> Option<&EtcdClient> {
        match &self.access().store {
            Store::Etcd(etcd) => Some(etcd),
            Store::Redis(_) => None,
        }
    }

    pub(crate) fn protocol(&self) -> Arc<dyn Protocol> {
        match &self.access().store {
            Store::Redis(redis) => {
                // In a cluster, replicas redirect clients to the primary.
                let checks_role = self.topology() != Topology::Cluster && !self.hides_roles();
                Arc::new(RedisProtocol {
                    primaries_only: redis.primaries_only && checks_role,
                    ..redis.clone()
                })
            }
            Store::Etcd(etcd) => Arc::new(etcd.clone()),
        }
    }
}

fn primaries(servers: &[Server]) -> Vec<String> {
    servers
        .iter()
        .filter(|server| server.role != Role::Replica)
        .map(|server| server.name.to_string())
        .collect()
}

/// Returns whether credentials or certificates could remove the error of a first contact.
fn asks_for_login(kind: Kind, error: &contact::ContactError) -> bool {
    match kind {
        Kind::Redis => error.message.contains("NOAUTH"),
        // A missing client certificate can show as any error of the connection.
        Kind::Etcd => error.mismatch.is_none(),
    }
}

#[async_trait]
impl Directory for Arc<System> {
    fn locate(&self, announced: &str) -> Option<(Name, String)> {
        let address = self.resolve(announced);
        let mut known = self.known();
        if let Some(server) = known.servers.iter().find(|server| server.address == address) {
            return Some((server.name.clone(), address));
        }
        if known.refusals.contains_key(&address) {
            known.excluded.remove(&address);
        }
        if self.settings.discover && known.hints.len() < MAX_SERVERS && known.hints.insert(address) {
            // A new node is needed at once.
            known.refreshed = None;
        }
        drop(known);
        self.refresh();
        None
    }

    fn refresh(&self) -> Vec<(Name, String)> {
        let mut known = self.known();
        if !known.is_refreshing && known.refreshed.is_none_or(|at| at.elapsed() >= REFRESH_PAUSE) {
            known.is_refreshing = true;
            let system = Arc::clone(self);
            tokio::spawn(async move {
                system.rediscover().await;
                let mut known = system.known();
                (known.is_refreshing, known.refreshed) = (false, Some(Instant::now()));
            });
        }
        known.entrances().map(|server| (server.name.clone(), server.address.clone())).collect()
    }

    fn problem(&self, announced: &str) -> Option<String> {
        let address = self.resolve(announced);
        self.known().refusals.get(&address).cloned()
    }

    fn is_reader(&self, address: &str) -> bool {
        self.reader().is_some_and(|reader| self.resolve(&reader) == address)
    }

    fn note_demoted_connection(&self) {
        self.known().has_demoted_connection = true;
    }

    async fn appointed_primary(&self) -> Result<Option<String>, ClientError> {
        let Some(sentinels) = self.sentinels() else { return Ok(None) };
        let mut reason = String::new();
        // An application also tries the endpoints that were down at its start.
        let mut absent = self.settings.addresses();
        let servers = self.servers();
        absent.retain(|it| {
            !sentinels.addresses.contains(it) && servers.iter().all(|server| server.address != *it)
        });
        for address in sentinels.addresses.iter().chain(&absent) {
            match connect_limit::within(address, sentinels.primary(address)).await {
                Ok(primary) => return Ok(Some(primary)),
                Err(error) => reason = format!("{address}: {error}"),
            }
            if let Some(sentinels) = &mut self.known().sentinels {
                sentinels.addresses.sort_by_key(|known| known == address);
            }
        }
        Err(ClientError::unsent(format!("no Sentinel names the primary ({reason})")))
    }
}
