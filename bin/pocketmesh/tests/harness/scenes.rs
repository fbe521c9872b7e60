//! How each service is put to use, and how one sees that it works.

use crate::{
    pair::{Checked, Pair, TIMEOUT, eventually, require},
    program::{guest, text_of},
    rig::{LIMIT, poll},
};
use std::{
    cell::RefCell,
    fs,
    time::{Duration, Instant},
};

/// A request that gets no answer for this long counts as refused. So a slow machine may overlook a
/// broken duty, but reports none falsely.
const SILENCE: Duration = Duration::from_secs(5);

/// Puts a service to use.
pub fn start(service: &str, pair: &Pair) -> Checked<Box<dyn Scene>> {
    let scene: Box<dyn Scene> = match service {
        "storage" => Box::new(Storage),
        "sites" => Box::new(Sites),
        "exit" => Box::new(Exit),
        "studies" => Box::new(Studies::default()),
        "relay" => Box::new(Relay),
        "custody" => Box::new(Custody),
        "chain" => Box::new(Chain),
        "models" => Box::new(Models),
        _ => return Err(format!("write a scene for the service `{service}`")),
    };
    scene.set_up(pair)?;
    until_served(pair, &*scene)?;
    Ok(scene)
}

pub fn until_served(pair: &Pair, scene: &dyn Scene) -> Checked {
    eventually(|| scene.serve(pair, TIMEOUT / 3))
}

/// One service between a provider and its client. The defaults are those of a service for strangers
/// that stores little.
pub trait Scene {
    fn set_up(&self, pair: &Pair) -> Checked;

    /// Uses the service once more.
    fn serve(&self, pair: &Pair, timeout: Duration) -> Checked;

    /// Reads what no restore may change.
    fn holdings(&self, pair: &Pair) -> Checked<String>;

    /// Puts the [`ballast`] into the service's own space at the provider, if it has one.
    fn fill(&self, _: &Pair) -> Checked {
        Ok(())
    }

    fn switches(&self) -> &'static [Switch] {
        &[Switch::ProviderDenies, Switch::ClientDenies, Switch::Pause]
    }

    fn has_stopped(&self, pair: &Pair, _: Switch) -> bool {
        self.serve(pair, SILENCE).is_err()
    }

    /// Whether it goes on for a client that the provider's allow list lacks.
    /// specs/protocol/admission.md §5.
    fn serves_unlisted_client(&self) -> bool {
        false
    }

    /// Gives or takes a friendship of this service that counts as an entry in the allow list.
    fn set_friend(&self, _: &Pair, _is_friend: bool) -> Checked {
        Ok(())
    }

    /// Whether its state files limit what the provider gives, so that damage has to stop it.
    fn has_limits_on_disk(&self) -> bool {
        true
    }

    /// `None` if the client leaves nothing with the provider that must stay available.
    fn outage(&self) -> Option<Outage> {
        None
    }
}

/// How the client learns that its only provider is gone.
pub struct Outage {
    /// The command that makes its daemon look now.
    pub noticed_by: &'static str,
    /// What the last line of `doctor` then names.
    pub subject: &'static str,
}

/// A way in which an owner stops a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Switch {
    ProviderDenies,
    ClientDenies,
    AllowList,
    Pause,
    Membership,
}

impl Switch {
    pub fn turn_off(self, Pair { provider, client }: &Pair) -> Checked<String> {
        match self {
            Self::ProviderDenies => provider.ok(&format!("deny add {}", client.id)),
            Self::ClientDenies => client.ok(&format!("deny add {}", provider.id)),
            // The first entry shuts out all others.
            Self::AllowList => provider.ok(&format!("allow add {}", provider.id)),
            Self::Pause => provider.ok("provide never"),
            Self::Membership => provider.ok("fleet remove phone"),
        }
    }

    pub fn turn_on(self, Pair { provider, client }: &Pair) -> Checked<String> {
        match self {
            Self::ProviderDenies => provider.ok(&format!("deny rm {}", client.id)),
            Self::ClientDenies => client.ok(&format!("deny rm {}", provider.id)),
            Self::AllowList => provider.ok(&format!("allow add {}", client.id)),
            Self::Pause => provider.ok("provide auto"),
            Self::Membership => {
                let code = text_of(&provider.json("fleet invite --name nas")?["code"]);
                client.ok(&format!("fleet join {code} --name phone"))
            }
        }
    }
}

/// More than a quota of 4 MiB allows, and not compressible.
pub fn ballast() -> Vec<u8> {
    let mut bytes = vec![0; 24 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    bytes
}

pub struct Storage;

impl Scene for Storage {
    fn set_up(&self, Pair { provider, client }: &Pair) -> Checked {
        provider.ok("keep space 4GiB")?;
        provider.ok(&format!("keep allow {}", client.id))?;
        client.ok(&format!("storage init --with {}", provider.id))?;
        client.ok("storage s3 --port 0").map(drop)
    }

    fn serve(&self, Pair { client, .. }: &Pair, timeout: Duration) -> Checked {
        let name = client.fresh_name();
        client.place.file(&name, &name);
        client
            .within(timeout, &format!("storage put {name} small/{name}"))
            .map(drop)
    }

    fn holdings(&self, Pair { provider, client }: &Pair) -> Checked<String> {
        let kept = provider.json("keep list")?;
        require(kept["used"].as_u64() > Some(20 << 20), kept.to_string())?;
        let target = client.fresh_name();
        client.ok(&format!("storage get small {target}"))?;
        Ok(client.shell(&format!("cat {target}/*")).stdout)
    }

    fn fill(&self, Pair { client, .. }: &Pair) -> Checked {
        client.place.file("ballast", ballast());
        client.ok("storage put ballast").map(drop)
    }

    fn set_friend(&self, Pair { provider, client }: &Pair, is_friend: bool) -> Checked {
        let flag = if is_friend { "" } else { "--rm" };
        provider
            .ok(&format!("keep allow {} {flag}", client.id))
            .map(drop)
    }

    fn has_limits_on_disk(&self) -> bool {
        false
    }

    fn outage(&self) -> Option<Outage> {
        Some(Outage {
            noticed_by: "storage check",
            subject: "storage",
        })
    }
}

pub struct Sites;

impl Scene for Sites {
    fn set_up(&self, Pair { provider, client }: &Pair) -> Checked {
        provider.ok("edge enable --yes --listen 127.0.0.1:0")?;
        client.place.file("blog/index.html", "first");
        // No edge has accepted the site yet, so this succeeds only in part.
        client.run(
            TIMEOUT,
            &format!("site publish blog --as blog --yes --with {}", provider.id),
        );
        let name = &client.json("site list")?["own"][0]["name"];
        provider.ok(&format!("edge allow {name}")).map(drop)
    }

    fn serve(&self, pair: &Pair, timeout: Duration) -> Checked {
        let page = pair.client.fresh_name();
        pair.client.place.file("blog/index.html", &page);
        let ended = pair.client.run(timeout, "site publish blog --as blog");
        require(
            self.holdings(pair)? == page,
            format!("the page is old: {ended:?}"),
        )
    }

    /// The page that a browser gets from the edge.
    fn holdings(&self, pair: &Pair) -> Checked<String> {
        let edge = pair.provider.json("edge list")?;
        let url = edge["sites"][0]["url"]
            .as_str()
            .ok_or_else(|| edge.to_string())?;
        let answer = ureq::get(url).config().proxy(None).build().call();
        let page = answer.and_then(|answer| answer.into_body().read_to_string());
        page.map_err(|error| format!("{url}: {error}"))
    }

    fn fill(&self, pair: &Pair) -> Checked {
        pair.client.place.file("blog/ballast", ballast());
        eventually(|| self.serve(pair, TIMEOUT))
    }

    /// An edge serves no strangers: its owner has accepted this site by name.
    fn serves_unlisted_client(&self) -> bool {
        true
    }

    fn has_stopped(&self, pair: &Pair, switch: Switch) -> bool {
        // A publisher cannot make an edge forget a version that it has.
        self.serve(pair, SILENCE).is_err()
            && (switch == Switch::ClientDenies || self.holdings(pair).is_err())
    }

    fn has_limits_on_disk(&self) -> bool {
        false
    }

    fn outage(&self) -> Option<Outage> {
        Some(Outage {
            noticed_by: "site status blog",
            subject: "site",
        })
    }
}

/// An exit dials nothing on loopback, so this goes as far as the proxy's open port.
pub struct Exit;

impl Scene for Exit {
    fn set_up(&self, Pair { provider, client }: &Pair) -> Checked {
        let ended = provider.agree_to("exit enable");
        require(ended.code == 0, format!("{ended:?}"))?;
        provider.ok(&format!("exit allow {}", client.id)).map(drop)
    }

    fn serve(&self, Pair { provider, client }: &Pair, _: Duration) -> Checked {
        client
            .spawn(&format!("proxy --port 0 --via {}", provider.id))
            .map(drop)
    }

    fn holdings(&self, pair: &Pair) -> Checked<String> {
        pair.provider.ok("--json exit list")
    }

    fn fill(&self, pair: &Pair) -> Checked {
        pair.provider.place.file("home/exit/ballast", ballast());
        Ok(())
    }
}

/// The holder joins each study ahead of its round, so that a switch has to overrule a consent.
#[derive(Default)]
pub struct Studies {
    next: RefCell<Invited>,
}

#[derive(Default, Clone)]
struct Invited {
    name: String,
    join: String,
}

impl Studies {
    fn invite(&self, Pair { provider, client }: &Pair) -> Checked {
        let name = client.fresh_name();
        let terms = "holders = 1\nepsilon = 0.1\nround_time = '1s'\nstatistics = ['count']\n\
                     columns.age = { min = 0, max = 100 }\n";
        client.place.file(&format!("{name}.toml"), terms);
        let code = client.ok(&format!("study new {name}.toml"))?;
        let join = format!("study join {} --yes", code.trim());
        self.next.replace(Invited {
            name,
            join: join.clone(),
        });
        provider.ok(&join).map(drop)
    }
}

impl Scene for Studies {
    fn set_up(&self, pair: &Pair) -> Checked {
        pair.provider
            .place
            .file("visits.csv", format!("age\n{}", "40\n".repeat(100)));
        pair.provider
            .ok("data add visits visits.csv --epsilon 100")?;
        self.invite(pair)
    }

    fn serve(&self, pair: &Pair, timeout: Duration) -> Checked {
        let Invited { name, join } = self.next.borrow().clone();
        // A restore ends the consent, and says so. Otherwise this changes nothing.
        pair.provider.run(timeout, &join);
        let ran = pair.client.within(timeout, &format!("study run {name}"));
        pair.provider.run(TIMEOUT, &format!("study leave {name}"));
        self.invite(pair)?;
        ran.map(drop)
    }

    fn holdings(&self, pair: &Pair) -> Checked<String> {
        let spent = &pair.provider.json("data list")?[0]["spent"];
        require(spent.as_f64() > Some(0.0), "nothing is spent")?;
        Ok(spent.to_string())
    }

    fn fill(&self, pair: &Pair) -> Checked {
        pair.provider.place.file("home/studies/ballast", ballast());
        Ok(())
    }

    /// A holder answers no strangers: its owner has joined this study.
    fn serves_unlisted_client(&self) -> bool {
        true
    }

    fn has_stopped(&self, pair: &Pair, _: Switch) -> bool {
        let line = format!("study run {}", self.next.borrow().name);
        pair.client.within(SILENCE, &line).is_err()
    }
}

/// The program for embeddings compiles fastest.
pub struct Models;

impl Scene for Models {
    fn set_up(&self, Pair { provider, client }: &Pair) -> Checked {
        provider
            .place
            .file("tiny.gguf", pocketmesh_models::made::bert(1));
        provider.ok("model add tiny.gguf")?;
        provider.ok("model share tiny --mesh")?;
        eventually(|| client.ok("model use tiny").map(drop))
    }

    fn serve(&self, Pair { provider, client }: &Pair, timeout: Duration) -> Checked {
        // A restore brings back the backup's list of models, and `status` says what is missing.
        if provider.ok("status")?.contains("no longer has its file") {
            provider.ok("model add tiny.gguf")?;
        }
        client.within(timeout, "embed --model tiny river").map(drop)
    }

    fn holdings(&self, pair: &Pair) -> Checked<String> {
        Ok(pair.provider.json("model share")?[0]["audience"].to_string())
    }

    fn fill(&self, pair: &Pair) -> Checked {
        pair.provider.place.file("home/sharing/ballast", ballast());
        Ok(())
    }
}

/// The client listens nowhere, so it reserves a place at the provider.
pub struct Relay;

impl Relay {
    fn has_reservation(pair: &Pair) -> bool {
        let status = pair.client.json("status").expect("a status");
        !status["reach"]["relays"][0].is_null()
    }
}

impl Scene for Relay {
    fn set_up(&self, pair: &Pair) -> Checked {
        pair.provider.ok(&format!(
            "config set announce '[\"{}\"]'",
            pair.provider.address
        ))?;
        pair.client.ok("config set listen []")?;
        pair.restart()
    }

    fn serve(&self, pair: &Pair, timeout: Duration) -> Checked {
        let began = Instant::now();
        poll(LIMIT, "the time is over", || {
            Self::has_reservation(pair) || began.elapsed() > timeout
        });
        require(Self::has_reservation(pair), "the client has no reservation")
    }

    fn holdings(&self, pair: &Pair) -> Checked<String> {
        pair.provider.ok("config get announce")
    }
}

pub struct Custody;

impl Scene for Custody {
    fn set_up(&self, pair: &Pair) -> Checked {
        Switch::Membership.turn_on(pair).map(drop)
    }

    fn serve(&self, pair: &Pair, timeout: Duration) -> Checked {
        let job = format!(
            "run '{}' --custodian nas --range 0..1 -- 0 10",
            guest("textgen")
        );
        pair.client.within(timeout, &job).map(drop)
    }

    fn holdings(&self, pair: &Pair) -> Checked<String> {
        Ok(pair.provider.json("fleet list")?["members"][1]["peer"].to_string())
    }

    /// The fleet needs no entry.
    fn serves_unlisted_client(&self) -> bool {
        true
    }

    /// Only members are served, and the deny list does not apply to them. Their jobs become the
    /// custodian's own, which no rule pauses.
    fn switches(&self) -> &'static [Switch] {
        &[Switch::Membership]
    }
}

/// A build may lack the chain, and must still look after its files. Its own tests settle on one.
pub struct Chain;

impl Scene for Chain {
    fn set_up(&self, pair: &Pair) -> Checked {
        pair.provider
            .place
            .file("home/chain/payment.key", "11".repeat(32));
        Ok(())
    }

    /// Fixes the address of another payee.
    fn serve(&self, Pair { provider, .. }: &Pair, _: Duration) -> Checked {
        let address = format!("\"0x{}\"", "22".repeat(20));
        provider.place.file(
            &format!("home/chain/payees/{}", provider.fresh_name()),
            address,
        );
        require(
            fs::metadata(provider.place.path("home/chain/payment.key")).is_ok(),
            "the key is lost",
        )
    }

    fn holdings(&self, pair: &Pair) -> Checked<String> {
        Ok(pair
            .provider
            .shell("find home/chain -type f | sort | xargs cat | cksum")
            .stdout)
    }

    /// Debts are settled with anybody.
    fn serves_unlisted_client(&self) -> bool {
        true
    }

    /// It gives nothing, and debts are settled even with a denied peer.
    fn switches(&self) -> &'static [Switch] {
        &[]
    }

    fn has_limits_on_disk(&self) -> bool {
        false
    }
}
