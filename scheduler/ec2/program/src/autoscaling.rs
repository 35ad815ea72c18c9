//! The one request that goes to EC2 Auto Scaling. It is signed and sent here, which spares that service's SDK.

use std::time::SystemTime;

use aws_credential_types::provider::ProvideCredentials as _;
use aws_sigv4::http_request::{SignableBody, SignableRequest, SigningSettings, sign};
use aws_sigv4::sign::v4::SigningParams;
use rebound_aws::{Proxy, REQUEST_TIMEOUT, SdkConfig, chain};
use reqwest::{Client, NoProxy};

const CONTENT_TYPE: (&str, &str) = ("content-type", "application/x-www-form-urlencoded; charset=utf-8");

/// Lets a group make its next machine from the default version of this launch template. Its present machine stays.
pub(crate) async fn follow(config: &SdkConfig, group: &str, template: &str) -> Result<(), String> {
    let form = url::form_urlencoded::Serializer::new(String::new())
        .append_pair("Action", "UpdateAutoScalingGroup")
        .append_pair("Version", "2011-01-01")
        .append_pair("AutoScalingGroupName", group)
        .append_pair("LaunchTemplate.LaunchTemplateId", template)
        .append_pair("LaunchTemplate.Version", "$Default")
        .finish();
    let sent = post(config, form).await;
    sent.map_err(|why| format!("UpdateAutoScalingGroup: {why}"))
}

async fn post(config: &SdkConfig, form: String) -> Result<(), String> {
    let region = config.region().ok_or("no region is set")?.to_string();
    let domain = if region.starts_with("cn-") {
        "amazonaws.com.cn"
    } else {
        "amazonaws.com"
    };
    let amazon = format!("https://autoscaling.{region}.{domain}/");
    let url = config.endpoint_url().unwrap_or(&amazon);
    let provider = config.credentials_provider().ok_or("there are no credentials")?;
    let credentials = provider.provide_credentials().await;
    let identity = credentials.map_err(|error| chain(&error))?.into();
    let parameters = SigningParams::builder()
        .identity(&identity)
        .region(&region)
        .name("autoscaling")
        .time(SystemTime::now())
        .settings(SigningSettings::default())
        .build();
    let parameters = parameters.map_err(|error| chain(&error))?.into();
    let signed = SignableRequest::new(
        "POST",
        url,
        [CONTENT_TYPE].into_iter(),
        SignableBody::Bytes(form.as_bytes()),
    )
    .and_then(|request| sign(request, &parameters));
    let (signature, _) = signed.map_err(|error| chain(&error))?.into_parts();
    let mut request = client().map_err(|error| chain(&error))?.post(url);
    for (name, value) in signature.headers().chain([CONTENT_TYPE]) {
        request = request.header(name, value);
    }
    let answer = request.body(form).send().await.map_err(|error| chain(&error))?;
    let status = answer.status();
    if status.is_success() {
        return Ok(());
    }
    let text = answer.text().await.unwrap_or_default();
    let element = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    Err(match (element("Code"), element("Message")) {
        (Some(code), message) => format!("{code}: {}", message.unwrap_or_default()),
        (None, _) => format!("an answer that is not Auto Scaling's, with HTTP status {status}"),
    })
}

fn client() -> reqwest::Result<Client> {
    rebound_tls::install_crypto_provider();
    let mut builder = Client::builder().no_proxy().timeout(REQUEST_TIMEOUT);
    if let Some(proxy) = Proxy::from_env() {
        builder =
            builder.proxy(reqwest::Proxy::https(&proxy.url)?.no_proxy(NoProxy::from_string(&proxy.except)));
    }
    builder.redirect(reqwest::redirect::Policy::none()).build()
}
