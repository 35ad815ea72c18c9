//! Spreadsheets save tables with semicolons, tabs or decimal commas, or in UTF-16. Such files must give the same
//! prices, speeds and bills as files in the documented form.

use rebound_pricer::feed::{Parsed, Prices, parse};
use rebound_pricer::pool::ZoneNames;
use rebound_pricer::throughput::Throughputs;
use rebound_pricer::transfer::Transfers;
use rebound_pricer::usage::billed;

const PRICES: &str = "instance_type,zone,epoch_s,usd_per_hour\nc5.large,use1-az4,1704067200,0.0312\n\
                      c5.large,use1-az1,1704070800,1.5\n";

fn prices(bytes: Vec<u8>) -> Result<Prices, String> {
    match parse("prices.csv", bytes, &ZoneNames::new(), None) {
        Ok((_, Parsed::Prices(prices))) => Ok(prices),
        Ok((format, _)) => Err(format!("{format:?}")),
        Err(error) => Err(error.to_string()),
    }
}

#[test]
fn one_recording_of_prices_in_many_forms() {
    let wanted: Vec<_> = prices(PRICES.into()).unwrap().reported;
    let semicolons = PRICES.replace(',', ";").replace('.', ",").replace("c5,", "c5.");
    let utf16 = |text: &str| {
        format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect()
    };
    for bytes in [
        format!("\u{feff}{PRICES}").into_bytes(),
        utf16(&PRICES.replace(',', "\t")),
        semicolons.clone().into_bytes(),
        semicolons.replace("0,0312", "3,12E-02").into_bytes(),
        PRICES.replace("instance_type", "\"Instance Type\"").into_bytes(),
    ] {
        let shown = String::from_utf8_lossy(&bytes).into_owned();
        let found = prices(bytes).unwrap_or_else(|error| panic!("{shown:?}: {error}"));
        assert_eq!(found.reported, wanted, "{shown:?}");
    }
    let titled = format!("Prices of January\n\n{PRICES}");
    let lines: Vec<u64> = prices(titled.into())
        .unwrap()
        .reported
        .iter()
        .map(|told| told.line)
        .collect();
    assert_eq!(lines, [4, 5]);
}

#[test]
fn prices_of_zones_elsewhere_are_counted_and_left_out() {
    let entry = |zone: &str| {
        format!(
            r#"{{"AvailabilityZone": "{zone}", "InstanceType": "m5.large", "ProductDescription": "Linux/UNIX",
               "SpotPrice": "0.034600", "Timestamp": "2026-11-03T08:46:18Z"}}"#
        )
    };
    let history = [
        "us-east-1a",
        "us-east-1-bos-1a",
        "cn-north-1a",
        "us-east-1-dfw-2a",
    ]
    .map(entry);
    let all = prices(format!("{{\"SpotPriceHistory\": [{}]}}", history.join(",")).into()).unwrap();
    assert_eq!(all.reported.len(), 1);
    assert_eq!(all.skipped.get("local zones"), Some(&2));
    assert_eq!(all.skipped.values().sum::<u64>(), 3);
    let table = PRICES.replace("use1-az1", "use1-bos1-az1");
    assert_eq!(prices(table.into()).unwrap().reported.len(), 1);
    let mistake = prices(PRICES.replace("use1-az1", "moon").into()).unwrap_err();
    assert!(
        mistake.starts_with("prices.csv:3: zone: `moon` is not a zone"),
        "{mistake}"
    );
}

#[test]
fn speeds_transfers_and_bills_too() {
    let speeds = |text: &str| Throughputs::parse("speed.csv", text).map_err(|error| error.to_string());
    let wanted = speeds("c5.large,shelf-text,3600\n").unwrap();
    assert_eq!(wanted.len(), 1);
    for text in [
        "c5.large;shelf-text;3600",
        "Measured\nphotos_per_hour\trecogniser\tinstance_type\n3600.0\tshelf-text\tc5.large\n",
    ] {
        assert_eq!(speeds(text), Ok(wanted.clone()), "{text:?}");
    }
    let error = speeds("c5.large,shelf-text,fast\n").unwrap_err();
    assert!(error.starts_with("speed.csv:1: photos_per_hour"), "{error}");

    let transfers = |text: &str| Transfers::parse("transfer.csv", text);
    assert_eq!(
        transfers("region;out_usd_per_gb;nat_usd_per_gb\nus-east-1;0,02;\n"),
        transfers("region,out_usd_per_gb,nat_usd_per_gb\nus-east-1,0.02,\n")
    );

    let report = "line_item_usage_start_date;line_item_unblended_cost;resource_tags\n\
                  2026-01-02T03:00:00Z;1.234,5;\"{\"\"user_rebound_cluster\"\":\"\"shelves\"\"}\"\n";
    let hours = billed("report.csv", report.into(), "shelves").unwrap();
    assert_eq!(hours.into_values().collect::<Vec<_>>(), [1_234_500_000]);
}
