//! Tests `rebound-pricer record`, `list` and `scores` against a local server that answers like AWS: in several pages,
//! with a repeated row, and with prices for Windows.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::{Command, Output};
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

const ZONES: &str = "<DescribeAvailabilityZonesResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\"><availabilityZoneInfo>\
    <item><zoneName>eu-west-1a</zoneName><zoneId>euw1-az2</zoneId></item></availabilityZoneInfo></DescribeAvailabilityZonesResponse>";

const SCORES: &str = "<GetSpotPlacementScoresResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\"><spotPlacementScoreSet>\
    <item><region>eu-west-1</region><availabilityZoneId>euw1-az2</availabilityZoneId><score>3</score></item></spotPlacementScoreSet>\
    </GetSpotPlacementScoresResponse>";

/// A spot price: instance type, product, price, and how many seconds ago the price began.
type Row = (&'static str, &'static str, &'static str, u64);
const LINUX: &str = "Linux/UNIX";

/// Serves these pages of prices repeatedly, until the test process ends.
#[expect(
    clippy::disallowed_methods,
    reason = "the program asks for prices up to the present"
)]
fn serve(pages: &'static [&'static [Row]]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || while answer(&stream, pages, now).is_some() {});
        }
    });
    address
}

fn answer(mut stream: &TcpStream, pages: &[&[Row]], now: u64) -> Option<()> {
    let mut reader = BufReader::new(stream);
    let (mut line, mut length) = (String::new(), 0);
    while reader.read_line(&mut line).ok()? > 0 && !line.trim_end().is_empty() {
        if let Some(value) = line.to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().ok()?;
        }
        line.clear();
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).ok()?;
    let body = String::from_utf8(body).ok().filter(|body| !body.is_empty())?;
    let says = if body.contains("Action=DescribeAvailabilityZones") {
        ZONES.to_owned()
    } else if body.contains("\"ServiceCode\"") {
        listed(&body)
    } else if body.contains("Action=GetSpotPlacementScores") {
        SCORES.to_owned()
    } else {
        let next = body.split("NextToken=").nth(1);
        let page: usize = next.map_or(0, |next| next[..1].parse().unwrap());
        prices(pages[page], page + 1, page + 1 < pages.len(), now)
    };
    let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n", says.len());
    stream.write_all((head + &says).as_bytes()).ok()
}

fn prices(rows: &[Row], next: usize, is_more: bool, now: u64) -> String {
    let row = |(kind, product, price, ago): &Row| {
        let at = rebound_pricer::feed::time_text(rebound_core::types::Time((now - ago) * 1_000_000));
        format!(
            "<item><availabilityZone>eu-west-1a</availabilityZone><instanceType>{kind}</instanceType><productDescription>{product}\
             </productDescription><spotPrice>{price}</spotPrice><timestamp>{at}</timestamp></item>"
        )
    };
    let rows: String = rows.iter().map(row).collect();
    let next = if is_more { next.to_string() } else { String::new() };
    format!(
        "<DescribeSpotPriceHistoryResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15/\"><spotPriceHistorySet>{rows}\
         </spotPriceHistorySet><nextToken>{next}</nextToken></DescribeSpotPriceHistoryResponse>"
    )
}

/// Two pages of the price list for eu-west-1, and an empty one for other regions.
fn listed(asked: &str) -> String {
    let asked: serde_json::Value = serde_json::from_str(asked).unwrap();
    let product = |kind: &str, dollars: &str| {
        let part = serde_json::json!({"unit": "Hrs", "pricePerUnit": {"USD": dollars}});
        let terms = serde_json::json!({"OnDemand": {"A.B": {"priceDimensions": {"A.B.C": part}}}});
        serde_json::json!({"product": {"attributes": {"instanceType": kind}}, "terms": terms}).to_string()
    };
    let is_here = asked["Filters"].to_string().contains("eu-west-1");
    let answer = match (is_here, asked["NextToken"].as_str()) {
        (false, _) => serde_json::json!({"PriceList": []}),
        (_, None) => {
            serde_json::json!({"PriceList": [product("c5.xlarge", "0.1920000000")], "NextToken": "2"})
        }
        _ => serde_json::json!({"PriceList": [product("c5.large", "0.0960000000")]}),
    };
    answer.to_string()
}

fn pricer(dir: &std::path::Path, args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_rebound-pricer"))
        .args(args)
        .current_dir(dir)
        .env_remove("REBOUND_OUTPUT")
        .output()
        .unwrap()
}

fn record(dir: &std::path::Path, address: SocketAddr) -> Output {
    let address = address.to_string();
    pricer(
        dir,
        &[
            "record",
            "--region",
            "eu-west-1",
            "--dir",
            "prices",
            "--address",
            &address,
        ],
    )
}

fn lines(dir: &std::path::Path) -> Vec<String> {
    let text = std::fs::read_to_string(dir.join("prices/eu-west-1.csv")).unwrap();
    let short = |line: &str| {
        let part: Vec<&str> = line.split(',').collect();
        format!("{} {} {}", part[0], part[1], part[3])
    };
    text.lines().skip(1).map(short).collect()
}

#[test]
fn each_change_is_recorded_once_and_a_run_goes_on_where_the_last_one_ended() {
    const PAGES: &[&[Row]] = &[
        &[
            ("c5.large", LINUX, "0.035", 100),
            ("c5.large", "Windows", "0.127", 90),
        ],
        &[
            ("c5.large", LINUX, "0.035", 100),
            ("c5.xlarge", LINUX, "0.071", 5_000),
        ],
        &[("c5.large", LINUX, "0.031", 9_000)],
    ];
    let dir = tempfile::tempdir().unwrap();
    let done = record(dir.path(), serve(PAGES));
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let all = [
        "c5.large euw1-az2 0.0310",
        "c5.xlarge euw1-az2 0.0710",
        "c5.large euw1-az2 0.0350",
    ];
    assert_eq!(lines(dir.path()), all);

    // Simulate an aborted run that left half a line.
    let path = dir.path().join("prices/eu-west-1.csv");
    let mut text = std::fs::read_to_string(&path).unwrap();
    text += "c5.large,euw";
    std::fs::write(&path, text).unwrap();
    const MORE: &[&[Row]] = &[&[
        ("c5.large", LINUX, "0.036", 10),
        ("c5.large", LINUX, "0.035", 100),
    ]];
    assert!(record(dir.path(), serve(MORE)).status.success());
    assert_eq!(lines(dir.path())[..3], all);
    assert_eq!(lines(dir.path())[3..], ["c5.large euw1-az2 0.0360"]);

    let list = "instance_type,region,usd_per_hour\nc5.large,eu-west-1,0.096\nc5.xlarge,eu-west-1,0.192\n";
    std::fs::write(dir.path().join("list-2026-01.csv"), list).unwrap();
    let ranked = pricer(
        dir.path(),
        &["rank", "-f", "prices/eu-west-1.csv", "-f", "list-2026-01.csv"],
    );
    let ranked = String::from_utf8_lossy(&ranked.stdout).into_owned();
    assert!(ranked.contains("c5.xlarge"), "{ranked}");
}

#[test]
fn a_region_that_fails_leaves_one_json_value_and_the_prices_of_the_others() {
    const PAGES: &[&[Row]] = &[&[("c5.large", LINUX, "0.035", 100)]];
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("prices")).unwrap();
    std::fs::write(dir.path().join("prices/us-east-1.csv"), "somebody else's\n").unwrap();
    let address = serve(PAGES).to_string();
    let regions = ["--region", "eu-west-1", "--region", "us-east-1"];
    let rest = ["--dir", "prices", "--address", &address, "-o", "json"];
    let done = pricer(dir.path(), &[&["record"], &regions[..], &rest].concat());
    assert_eq!(done.status.code(), Some(1));
    let told: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
    let why = told["error"]["message"].as_str().unwrap();
    assert!(why.contains("us-east-1.csv"), "{why}");
    assert_eq!(lines(dir.path()), ["c5.large euw1-az2 0.0350"]);
}

#[test]
fn absurd_prices_are_not_recorded() {
    const PAGES: &[&[Row]] = &[&[("c5.large", "Linux/UNIX (Amazon VPC)", "0.00001", 100)]];
    let dir = tempfile::tempdir().unwrap();
    let done = record(dir.path(), serve(PAGES));
    let said = String::from_utf8_lossy(&done.stderr).into_owned();
    assert_eq!(done.status.code(), Some(1), "{said}");
    assert!(
        said.contains("eu-west-1: 1 of 1 prices are implausible"),
        "{said}"
    );
    assert_eq!(lines(dir.path()), Vec::<String>::new());
}

#[test]
fn a_price_list_is_written_whole_with_its_date_and_is_read_again() {
    let dir = tempfile::tempdir().unwrap();
    let address = serve(&[]).to_string();
    let list = |region| {
        let args = [
            "list",
            "--region",
            region,
            "--dir",
            "lists",
            "--address",
            &address,
        ];
        pricer(dir.path(), &args)
    };
    let none = list("mars-1");
    assert_eq!(none.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&none.stderr).contains("mars-1: no prices found for this region"));
    assert!(!dir.path().join("lists").exists());

    let done = list("eu-west-1");
    assert!(done.status.success(), "{}", String::from_utf8_lossy(&done.stderr));
    let files: Vec<_> = std::fs::read_dir(dir.path().join("lists"))
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    let [file] = &files[..] else { panic!("{files:?}") };
    let text = std::fs::read_to_string(file).unwrap();
    assert_eq!(
        text,
        "instance_type,region,usd_per_hour\nc5.large,eu-west-1,0.0960\nc5.xlarge,eu-west-1,0.1920\n"
    );
    let read = pricer(dir.path(), &["import", "-f", file.to_str().unwrap()]);
    let said = String::from_utf8_lossy(&read.stdout).into_owned();
    assert!(said.contains("OnDemand"), "{said}");
}

#[test]
fn placement_scores_are_asked_for_once_a_day_and_rank_pools() {
    let dir = tempfile::tempdir().unwrap();
    let address = serve(&[]).to_string();
    let scores = |types: &[&str]| {
        let mut args = vec![
            "scores",
            "--region",
            "eu-west-1",
            "--dir",
            "lists",
            "--address",
            &address,
            "-o",
            "json",
        ];
        types.iter().for_each(|kind| args.extend(["--type", kind]));
        let done = pricer(dir.path(), &args);
        let told: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
        let said = String::from_utf8_lossy(&done.stderr).into_owned();
        (done.status.code(), said, told)
    };
    let (code, said, _) = scores(&["c5.large", "c5.large", "m5.large"]);
    assert!(code == Some(2) && said.contains("name at least 3"), "{said}");
    let three = ["c5.large", "m5.large", "r5.large"];
    let all = serde_json::json!([{"zone": "euw1-az2", "score": 3}]);
    assert_eq!(scores(&three), (Some(0), String::new(), all.clone()));
    let (code, said, again) = scores(&three);
    assert!(
        code == Some(0) && said.contains("remove it to ask again"),
        "{said}"
    );
    assert_eq!(again, all, "those of the file");
    let files = std::fs::read_dir(dir.path().join("lists")).unwrap();
    let file = files.map(|file| file.unwrap().path()).next().unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    let expected =
        "instance_type,zone,score_of_10\nc5.large,euw1-az2,3\nm5.large,euw1-az2,3\nr5.large,euw1-az2,3\n";
    assert_eq!(text, expected);
    let read = pricer(
        dir.path(),
        &["import", "-f", file.to_str().unwrap(), "-o", "json"],
    );
    let read: serde_json::Value = serde_json::from_slice(&read.stdout).unwrap();
    assert_eq!(
        (&read[0]["format"], &read[0]["rows"]),
        (&"advisor".into(), &3.into())
    );
}

#[test]
fn a_runtime_that_cannot_start_is_no_fault_of_the_output() {
    let dir = tempfile::tempdir().unwrap();
    let address = serve(&[]).to_string();
    // Allow only one open file besides stdin, stdout and stderr. The program then starts, but cannot create its async
    // runtime.
    let script = "ulimit -n 4; exec \"$0\" record --region eu-west-1 --dir prices --address \"$1\"";
    let output = Command::new("sh")
        .args(["-c", script, env!("CARGO_BIN_EXE_rebound-pricer"), &address])
        .current_dir(dir.path())
        .output()
        .unwrap();
    let told = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        !output.status.success() && told.contains("cannot prepare calls to AWS"),
        "{told}"
    );
}
