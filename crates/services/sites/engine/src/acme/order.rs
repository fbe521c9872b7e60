//! One order of a certificate, with the proof `http-01`. RFC 8555 §7.

use super::{Acme, account, client::Client};
use instant_acme::{
    Account, AuthorizationStatus, ChallengeType, Error, Identifier, NewAccount, NewOrder, Order,
    OrderStatus, Problem, RetryPolicy,
};
use pocketmesh_types::site::Domain;
use std::{sync::Arc, time::Duration};
use tokio::time::timeout;

const NO_ACCOUNT: &str = "urn:ietf:params:acme:error:accountDoesNotExist";
const ORDER_TIMEOUT: Duration = Duration::from_secs(180);
const POLLS: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(ORDER_TIMEOUT);

/// Why an order has given no certificate. The messages shorten what the authority has sent.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    #[error("the certificate authority says: {detail:.300}")]
    Refused { detail: String },
    #[error("{directory} is not an ACME server")]
    NotAcme { directory: String },
    #[error("the certificate authority has sent an unusable certificate")]
    Unfit,
    #[error("{:.300}", .0.to_string())]
    Other(Box<Error>),
}

/// Returns a new key and its chain in PEM.
pub async fn run(acme: &Acme, domain: &Domain) -> Result<String, OrderError> {
    let outcome = timeout(ORDER_TIMEOUT, order(acme, domain)).await;
    outcome
        .unwrap_or(Err(Error::Timeout(None)))
        .map_err(|error| match error {
            Error::Api(Problem {
                detail: Some(detail),
                ..
            }) => OrderError::Refused { detail },
            Error::Json(_) => OrderError::NotAcme {
                directory: acme.directory.clone(),
            },
            other => OrderError::Other(other.into()),
        })
}

async fn order(acme: &Acme, domain: &Domain) -> Result<String, Error> {
    let names = [Identifier::Dns(domain.to_string())];
    let wanted = NewOrder::new(&names);
    let mut order = match account(acme).await?.new_order(&wanted).await {
        Err(Error::Api(problem)) if problem.r#type.as_deref() == Some(NO_ACCOUNT) => {
            register(acme).await?.new_order(&wanted).await?
        }
        order => order?,
    };
    // The authority may remember an earlier proof.
    if let Some(mut authorization) = order.authorizations().next().await.transpose()?
        && authorization.status == AuthorizationStatus::Pending
    {
        let challenge = authorization.challenge(ChallengeType::Http01);
        let mut challenge = challenge.ok_or(Error::Unsupported("http-01"))?;
        *acme.proof.lock() = Some(challenge.key_authorization().as_str().into());
        challenge.set_ready().await?;
    }
    if order.poll_ready(&POLLS).await? != OrderStatus::Ready {
        let problem = refusal(&mut order).await;
        return Err(problem.map_or(Error::Other("the authority refuses".into()), Error::Api));
    }
    let key = order.finalize().await?;
    Ok(key + &order.poll_certificate(&POLLS).await?)
}

/// Why the authority has not accepted the proof.
async fn refusal(order: &mut Order) -> Option<Problem> {
    let mut authorizations = order.authorizations();
    let mut authorization = authorizations.next().await?.ok()?;
    let state = authorization.refresh().await.ok()?;
    state.challenges.iter().find_map(|it| it.error.clone())
}

async fn account(acme: &Acme) -> Result<Account, Error> {
    let saved = account::load_or_set_aside(&acme.folder)
        .map_err(|error| Error::Other(format!("cannot read the account: {error}").into()))?;
    match saved {
        Some(credentials) => builder(acme).from_credentials(credentials).await,
        None => register(acme).await,
    }
}

async fn register(acme: &Acme) -> Result<Account, Error> {
    let new = NewAccount {
        contact: &[],
        // Without the owner's consent, the settings name no authority.
        terms_of_service_agreed: true,
        only_return_existing: false,
    };
    let (account, credentials) = builder(acme)
        .create(&new, acme.directory.clone(), None)
        .await?;
    let saved = acme
        .save(account::FILE.into(), serde_json::to_string(&credentials)?)
        .await;
    saved.map_err(|error| Error::Other(format!("cannot save the account: {error}").into()))?;
    Ok(account)
}

fn builder(acme: &Acme) -> instant_acme::AccountBuilder {
    Account::builder_with_http(Box::new(Client {
        host: Arc::clone(&acme.host),
        retry_after: Arc::clone(&acme.retry_after),
    }))
}
