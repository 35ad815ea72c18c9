//! Passes each gRPC call on to the service's function of the same name.

use std::sync::Arc;

use rebound_proto::{AGE_KEY, INDEX_KEY, v1};
use rebound_service::access::Access;
use rebound_service::fleet::Fleet;
use rebound_service::jobs::Jobs;
use rebound_service::operator::Operator;
use rebound_service::recognisers::{Recognisers, WorkerVersions};
use rebound_service::{ApiError, CallContext};
use rebound_shelf_service::ShelfService;
use rebound_shelf_service::files::{Files, WorkerFiles};
use rebound_shelf_service::insight::Insight;
use rebound_shelf_service::shelf::Shelf;
use rebound_shelf_service::uploads::Uploads;
use tonic::{Request, Response, Status, Streaming};

use super::guard::context;
use super::streams::{Replies, download, incoming, replies, upload};
use crate::drivers::status::to_status;

type Answer<M> = Result<Response<M>, Status>;

/// Implements tonic's traits.
#[derive(Clone)]
pub(super) struct Calls(pub Arc<ShelfService>);

fn split<M>(request: Request<M>) -> Result<(CallContext, M), Status> {
    let (_, mut extensions, message) = request.into_parts();
    Ok((context(&mut extensions)?, message))
}

/// The response to a call. That of a stale read has its freshness in the metadata.
fn respond<M>(call: &CallContext, reply: Result<M, ApiError>) -> Answer<M> {
    let mut response = Response::new(reply.map_err(to_status)?);
    if let Some(freshness) = call.freshness() {
        let metadata = response.metadata_mut();
        metadata.insert(INDEX_KEY, freshness.index.into());
        if let Some(age) = freshness.age {
            metadata.insert(AGE_KEY, (age.as_micros() as u64).into());
        }
    }
    Ok(response)
}

/// Implements a gRPC service with a group of the service's calls. Calls with streams follow in braces.
macro_rules! pass_on {
    ($grpc:path => $group:ident; $($function:ident($request:ident) -> $reply:ident;)* $({ $($streams:tt)* })?) => {
        #[tonic::async_trait]
        impl $grpc for Calls {
            $(async fn $function(&self, request: Request<v1::$request>) -> Answer<v1::$reply> {
                let (call, request) = split(request)?;
                respond(&call, $group(&self.0).$function(&call, request).await)
            })*
            $($($streams)*)?
        }
    };
}

pass_on! {
    v1::jobs_server::Jobs => Jobs;
    open(OpenRequest) -> OpenReply;
    append(AppendRequest) -> AppendReply;
    close(CloseRequest) -> JobReply;
    cancel(CancelRequest) -> JobReply;
    get(GetRequest) -> JobReply;
    watch(WatchRequest) -> JobReply;
    list(ListRequest) -> ListReply;
    results(ResultsRequest) -> ResultsReply;
    task(TaskRequest) -> TaskReply;
}

pass_on! {
    v1::shelf_server::Shelf => Shelf;
    write_catalogue(WriteCatalogueRequest) -> WriteCatalogueReply;
    read_catalogue(ReadCatalogueRequest) -> ReadCatalogueReply;
    catalogues(CataloguesRequest) -> CataloguesReply;
    open_visit(OpenVisitRequest) -> VisitReply;
    add_photos(AddPhotosRequest) -> OpenReply;
    close_visit(CloseVisitRequest) -> VisitReply;
    move_visit(MoveVisitRequest) -> VisitReply;
    delete_visit(DeleteVisitRequest) -> DeleteVisitReply;
    cancel_visit(DeleteVisitRequest) -> DeleteVisitReply;
    choose_recogniser(ChooseRecogniserRequest) -> ChooseRecogniserReply;
    get_visit(GetVisitRequest) -> VisitReply;
    visits(VisitsRequest) -> VisitsReply;
    report(ReportRequest) -> ReportReply;
    answer(AnswerRequest) -> AnswerReply;
    pictures(PicturesRequest) -> PicturesReply;
    remove_pictures(RemovePicturesRequest) -> RemovePicturesReply;
    webhook(WebhookRequest) -> WebhookReply;
    set_webhook(SetWebhookRequest) -> SetWebhookReply;
    test_webhook(TestWebhookRequest) -> TestWebhookReply;
    prepare_import(PrepareImportRequest) -> PrepareImportReply;
    stores(SearchRequest) -> StoresReply;
    products(SearchRequest) -> ProductsReply;
    watch_visit(WatchVisitRequest) -> VisitReply;
    report_feed(ReportFeedRequest) -> ReportFeedReply;
    unknown_packs(UnknownPacksRequest) -> UnknownPacksReply;
    name_pack(NamePackRequest) -> NamePackReply;
    pack_groups(PackGroupsRequest) -> PackGroupsReply;
    visit_packs(VisitPacksRequest) -> VisitPacksReply;
    correct(CorrectRequest) -> Correction;
    undo_correction(CorrectionRequest) -> UndoCorrectionReply;
    approve_correction(CorrectionRequest) -> Correction;
    corrections(CorrectionsRequest) -> CorrectionsReply;
    name_packs(NamePacksRequest) -> NamePacksReply;
}

pass_on! {
    v1::access_server::Access => Access;
    enrol(EnrolRequest) -> EnrolReply;
    who_am_i(WhoAmIRequest) -> WhoAmIReply;
    create_link(CreateLinkRequest) -> LinkReply;
    sign_in(SignInRequest) -> SignInReply;
    sign_out(SignOutRequest) -> SignOutReply;
    rename_user(RenameUserRequest) -> Holder;
    forget_user(ForgetUserRequest) -> Holder;
    unmatched(Names) -> Names;
    get_provider(GetProviderRequest) -> ProviderReply;
    set_provider(SetProviderRequest) -> ProviderReply;
    begin_sign_in(BeginSignInRequest) -> BeginSignInReply;
    finish_sign_in(FinishSignInRequest) -> SignInReply;
    share_report(ShareReportRequest) -> LinkReply;
    holders(HoldersRequest) -> HoldersReply;
    set_user(SetUserRequest) -> SetUserReply;
    revoke_user(RevokeUserRequest) -> RevokeUserReply;
    revoke_worker(RevokeWorkerRequest) -> RevokeWorkerReply;
    revoke_token(RevokeTokenRequest) -> RevokeTokenReply;
    add_token(AddTokenRequest) -> AddTokenReply;
    audit(AuditRequest) -> AuditReply;
    keep_audit(KeepAuditRequest) -> KeepAuditReply;
}

pass_on! {
    v1::fleet_server::Fleet => Fleet;
    policy(PolicyRequest) -> PolicyReply;
    apply_policy(ApplyPolicyRequest) -> PolicyReply;
    policies(PoliciesRequest) -> PoliciesReply;
    shadow(ShadowRequest) -> ShadowReply;
    scale_status(ScaleStatusRequest) -> ScaleStatusReply;
    roll(RollRequest) -> RollsReply;
    rolls(RollsRequest) -> RollsReply;
    forecast(ForecastRequest) -> ForecastReply;
    pools(PoolsRequest) -> PoolsReply;
    costs(CostsRequest) -> CostsReply;
    inventory(InventoryRequest) -> InventoryReply;
    daily(DailyRequest) -> DailyReply;
    decisions(DecisionsRequest) -> DecisionsReply;
    ban(BanRequest) -> BanReply;
    freeze(FreezeRequest) -> FreezeReply;
    thaw(ThawRequest) -> ThawReply;
    map_frame(MapFrameRequest) -> MapReply;
    map_series(MapSeriesRequest) -> MapReply;
    map_decisions(MapDecisionsRequest) -> MapReply;
    map_table(MapTableRequest) -> MapReply;
    map_story(MapStoryRequest) -> MapReply;
    {
        type FlightsStream = Replies<v1::FlightPart>;

        async fn flights(&self, request: Request<v1::FlightsRequest>) -> Answer<Self::FlightsStream> {
            let (call, request) = split(request)?;
            respond(&call, Fleet(&self.0).flights(&call, request).await.map(replies))
        }
    }
}

pass_on! {
    v1::operator_server::Operator => Operator;
    status(StatusRequest) -> StatusReply;
    ping(PingRequest) -> PingReply;
    workers(WorkersRequest) -> WorkersReply;
    drain_worker(DrainWorkerRequest) -> DrainWorkerReply;
    resume_worker(ResumeWorkerRequest) -> ResumeWorkerReply;
    worker_log(WorkerLogRequest) -> WorkerLogReply;
    forget_place(ForgetPlaceRequest) -> ForgetPlaceReply;
    accept_clock(AcceptClockRequest) -> AcceptClockReply;
    environments(EnvironmentsRequest) -> EnvironmentsReply;
    set_environment(SetEnvironmentRequest) -> EnvironmentsReply;
    settings(SettingsRequest) -> SettingsReply;
    change_settings(ChangeSettingsRequest) -> SettingsReply;
    members(MembersRequest) -> MembersReply;
    add_member(AddMemberRequest) -> AddMemberReply;
    move_member(MoveMemberRequest) -> MoveMemberReply;
    remove_member(RemoveMemberRequest) -> RemoveMemberReply;
    transfer_leader(TransferLeaderRequest) -> TransferLeaderReply;
    finalize(FinalizeRequest) -> FinalizeReply;
    vitals(VitalsRequest) -> VitalsReply;
    join(JoinRequest) -> JoinReply;
    {
        type BackupStream = Replies<v1::SnapshotFrame>;

        async fn backup(&self, request: Request<v1::BackupRequest>) -> Answer<Self::BackupStream> {
            let (call, request) = split(request)?;
            respond(&call, Operator(&self.0).backup(&call, request).await.map(replies))
        }
    }
}

pass_on! {
    v1::insight_server::Insight => Insight;
    view(InsightViewRequest) -> InsightViewReply;
    days(InsightDaysRequest) -> InsightDaysReply;
    unvisited(UnvisitedRequest) -> UnvisitedReply;
    next_draws(NextDrawsRequest) -> NextDrawsReply;
    answer_draw(AnswerDrawRequest) -> AnswerDrawReply;
    rebuild(RebuildInsightRequest) -> RebuildInsightReply;
    invent(InventVisitsRequest) -> InventVisitsReply;
}

pass_on! {
    v1::files_server::Files => Files;
    missing(MissingFilesRequest) -> MissingFilesReply;
    galleries(GalleriesRequest) -> GalleriesReply;
    {
        async fn put(&self, request: Request<Streaming<v1::PutFileRequest>>) -> Answer<v1::PutFileReply> {
            let (call, messages) = split(request)?;
            respond(&call, Files(&self.0).put(&call, upload(messages).await?).await)
        }

        type GetStream = Replies<v1::FilePart>;

        async fn get(&self, request: Request<v1::GetFileRequest>) -> Answer<Self::GetStream> {
            let (call, request) = split(request)?;
            respond(&call, Files(&self.0).get(&call, request).await.map(download))
        }
    }
}

pass_on! {
    v1::uploads_server::Uploads => Uploads;
    check(CheckUploadRequest) -> CheckUploadReply;
    add(AddUploadRequest) -> AddUploadReply;
    begin(CheckUploadRequest) -> UploadProgress;
    resume(ResumeUploadRequest) -> UploadProgress;
    list(ListUploadsRequest) -> ListUploadsReply;
    delete(DeleteUploadsRequest) -> Nothing;
    usage(UploadUsageRequest) -> UploadUsage;
    configure(ConfigureUploadsRequest) -> UploadUsage;
    {
        async fn store(&self, request: Request<Streaming<v1::StoreUploadRequest>>) -> Answer<v1::UploadReceipt> {
            let (call, messages) = split(request)?;
            respond(&call, Uploads(&self.0).store(&call, incoming(messages)).await)
        }

        type GetStream = Replies<v1::FilePart>;

        async fn get(&self, request: Request<v1::GetUploadRequest>) -> Answer<Self::GetStream> {
            let (call, request) = split(request)?;
            respond(&call, Uploads(&self.0).get(&call, request).await.map(download))
        }
    }
}

pass_on! {
    v1::galleries_server::Galleries => WorkerFiles;
    ask(GalleryRequest) -> GalleryReply;
    photo_url(WorkerPhotoRequest) -> PhotoUrlReply;
    {
        async fn put(&self, request: Request<Streaming<v1::PutFileRequest>>) -> Answer<v1::PutFileReply> {
            let (call, messages) = split(request)?;
            respond(&call, WorkerFiles(&self.0).put_claimed(&call, upload(messages).await?).await)
        }

        type GetStream = Replies<v1::FilePart>;

        async fn get(&self, request: Request<v1::GetFileRequest>) -> Answer<Self::GetStream> {
            let (call, request) = split(request)?;
            respond(&call, WorkerFiles(&self.0).get_claimed(&call, request).await.map(download))
        }

        type PhotoStream = Replies<v1::FilePart>;

        async fn photo(&self, request: Request<v1::WorkerPhotoRequest>) -> Answer<Self::PhotoStream> {
            let (call, request) = split(request)?;
            respond(&call, WorkerFiles(&self.0).photo(&call, request).await.map(download))
        }

        type VersionFileStream = Replies<v1::FilePart>;

        async fn version_file(&self, request: Request<v1::VersionFileRequest>) -> Answer<Self::VersionFileStream> {
            let (call, request) = split(request)?;
            respond(&call, WorkerVersions(&self.0).version_file(&call, request).await.map(download))
        }

        async fn version_file_url(&self, request: Request<v1::VersionFileRequest>) -> Answer<v1::VersionFileUrlReply> {
            let (call, request) = split(request)?;
            respond(&call, WorkerVersions(&self.0).version_file_url(&call, request).await)
        }

        async fn version_secrets(&self, request: Request<v1::VersionSecretsRequest>) -> Answer<v1::VersionSecretsReply> {
            let (call, request) = split(request)?;
            respond(&call, WorkerVersions(&self.0).version_secrets(&call, request).await)
        }
    }
}

pass_on! {
    v1::recognisers_server::Recognisers => Recognisers;
    missing(MissingFilesRequest) -> MissingFilesReply;
    push(PushRequest) -> VersionReply;
    list(VersionsRequest) -> VersionsReply;
    r#use(UseVersionRequest) -> VersionReply;
    delete(DeleteVersionRequest) -> VersionReply;
    {
        async fn put(&self, request: Request<Streaming<v1::PutFileRequest>>) -> Answer<v1::PutFileReply> {
            let (call, messages) = split(request)?;
            respond(&call, Recognisers(&self.0).put(&call, upload(messages).await?).await)
        }
    }
}
