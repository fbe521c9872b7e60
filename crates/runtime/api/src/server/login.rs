//! Logs browsers in: a link holds a code, which the page exchanges for a token once.
//!
//! The link is no token itself, because it stays in the browser's history. The token is no cookie,
//! because a browser sends cookies to every port of a host.

use super::Api;
use crate::{
    Answer, Code, Failure, LoginLink, Secret,
    login::{CREATE_LOGIN_LINK, LOG_IN, LogIn, LoggedIn},
};
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// Time enough to copy a link to a browser. *Guess*.
const CODE_VALID_MS: u64 = 5 * 60_000;
/// The most logins, used or not. A further one ends the oldest.
const LOGINS_MAX: usize = 256;

/// `logins` is `None` if the daemon has no port.
pub(super) fn register(api: &mut Api, logins: Option<Arc<Logins>>) {
    let logins = Arc::new(logins.ok_or_else(|| {
        let message = "the daemon serves no dashboard: switch the setting api.http on, set \
                       api.port to a free port or 0, and restart it";
        Failure::new(Code::NotFound, message)
    }));
    api.on(CREATE_LOGIN_LINK, &logins, create_link);
    api.on(LOG_IN, &logins, log_in);
}

async fn create_link(logins: &Answer<Arc<Logins>>, (): ()) -> Answer<LoginLink> {
    let logins = logins.clone()?;
    let code = logins.issue(Instant::now())?;
    Ok(LoginLink {
        url: format!("{}/#login={}", logins.url, code.reveal()),
        valid_ms: CODE_VALID_MS,
    })
}

async fn log_in(logins: &Answer<Arc<Logins>>, LogIn { code }: LogIn) -> Answer<LoggedIn> {
    let token = logins.clone()?.redeem(code, Instant::now())?;
    Ok(LoggedIn { token })
}

/// The logins since the daemon started.
#[derive(Debug)]
pub(super) struct Logins {
    /// The address of the dashboard.
    url: String,
    /// The oldest comes first.
    logins: Mutex<VecDeque<Login>>,
}

#[derive(Debug)]
struct Login {
    code: Secret,
    code_expires: Instant,
    /// `None` until the code is used.
    token: Option<Secret>,
}

impl Logins {
    pub(super) fn new(url: String) -> Self {
        Self {
            url,
            logins: Mutex::default(),
        }
    }

    /// Whether a browser got this token.
    pub(super) fn accepts(&self, token: Secret) -> bool {
        self.lock().iter().any(|login| login.token == Some(token))
    }

    fn issue(&self, now: Instant) -> Answer<Secret> {
        let code = Secret::generate().map_err(Failure::internal)?;
        let mut logins = self.lock();
        if logins.len() == LOGINS_MAX {
            logins.pop_front();
        }
        logins.push_back(Login {
            code,
            code_expires: now + Duration::from_millis(CODE_VALID_MS),
            token: None,
        });
        Ok(code)
    }

    fn redeem(&self, code: Secret, now: Instant) -> Answer<Secret> {
        let mut logins = self.lock();
        let mut login = logins
            .iter()
            .position(|login| login.code == code && now < login.code_expires)
            .and_then(|at| logins.remove(at))
            .ok_or_else(|| refusal("is not valid any more"))?;
        if login.token.is_some() {
            // The first of the two users may be a thief, so the login stays removed (RFC 6749
            // §4.1.2).
            tracing::warn!("a login link was used twice: logged its first user out");
            return Err(refusal("was used before"));
        }
        let token = Secret::generate().map_err(Failure::internal)?;
        login.token = Some(token);
        logins.push_back(login);
        Ok(token)
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<Login>> {
        self.logins.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn refusal(why: &str) -> Failure {
    let message = format!("this link {why}: get a new one with `pocketmesh open`");
    Failure::new(Code::Unauthorized, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_code_expires() {
        let logins = Logins::new(String::new());
        let now = Instant::now();
        let code = logins.issue(now).unwrap();
        let end = now + Duration::from_millis(CODE_VALID_MS);
        logins.redeem(code, end).unwrap_err();
        logins.redeem(code, end - Duration::from_millis(1)).unwrap();
    }
}
