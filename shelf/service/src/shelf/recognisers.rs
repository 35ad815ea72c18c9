//! The call with which an environment's operator chooses the recogniser of its visits.

use std::collections::BTreeSet;

use rebound_core::command::SetQuota;
use rebound_core::query::ListWorkers;
use rebound_core::state::DEFAULT_RECOGNISER;
use rebound_proto::v1;
use rebound_service::operator::Operator;
use rebound_service::recognisers::Recognisers;
use rebound_service::{ApiError, CallContext};

use crate::service::ShelfService;

/// The recognisers for shelves that ship.
const SHIPPED: [&str; 3] = ["shelf", "shelf-large", "shelf-text"];

pub(super) async fn choose_recogniser(
    service: &ShelfService,
    call: &CallContext,
    request: v1::ChooseRecogniserRequest,
) -> Result<v1::ChooseRecogniserReply, ApiError> {
    let (timeout_us, environment) = (request.timeout_us, call.environment());
    let environments = Operator(service)
        .environments(call, v1::EnvironmentsRequest { timeout_us })
        .await?
        .environments;
    let own = environments
        .into_iter()
        .find(|own| own.name == environment && !own.recogniser.is_empty());
    let mut recogniser = own.map_or(DEFAULT_RECOGNISER.to_owned(), |own| own.recogniser);
    let pushed = Recognisers(service)
        .list(call, v1::VersionsRequest::default())
        .await?
        .versions;
    let mut offered = BTreeSet::from_iter(
        pushed
            .into_iter()
            .filter(|version| !version.current_in.is_empty())
            .map(|version| version.recogniser),
    );
    let choices = BTreeSet::from_iter(
        SHIPPED
            .map(str::to_owned)
            .into_iter()
            .chain(offered.clone())
            .chain([recogniser.clone()]),
    );
    // Only the choices are named, because other recognisers may be those of other tenants.
    for worker in service.read_more(call, ListWorkers { own: false }).await? {
        let names = rebound_core::codec::client::worker_view(&worker)
            .recognisers
            .into_iter()
            .map(|installed| installed.name);
        offered.extend(names.filter(|name| choices.contains(name)));
    }
    let choices = Vec::from_iter(choices);
    if !request.recogniser.is_empty() {
        if !choices.contains(&request.recogniser) {
            return Err(ApiError::invalid(
                "recogniser",
                format!("must be one of {}", choices.join(", ")),
            ));
        }
        recogniser = request.recogniser;
        service
            .write(
                call,
                timeout_us,
                SetQuota {
                    name: environment.to_owned(),
                    recogniser: Some(recogniser.clone()),
                    ..SetQuota::default()
                },
            )
            .await?;
    }
    Ok(v1::ChooseRecogniserReply {
        recogniser,
        choices,
        offered: Vec::from_iter(offered),
    })
}
