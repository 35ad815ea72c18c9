//! Where the regions of AWS are.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A region's place on a world map, to about a degree.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = MapPlace)]
pub struct Place {
    pub city: String,
    pub latitude: f64,
    pub longitude: f64,
}

const PLACES: &[(&str, &str, f64, f64)] = &[
    ("af-south-1", "Cape Town", -33.9, 18.4),
    ("ap-east-1", "Hong Kong", 22.3, 114.2),
    ("ap-east-2", "Taipei", 25.0, 121.6),
    ("ap-northeast-1", "Tokyo", 35.7, 139.7),
    ("ap-northeast-2", "Seoul", 37.6, 127.0),
    ("ap-northeast-3", "Osaka", 34.7, 135.5),
    ("ap-south-1", "Mumbai", 19.1, 72.9),
    ("ap-south-2", "Hyderabad", 17.4, 78.5),
    ("ap-southeast-1", "Singapore", 1.4, 103.8),
    ("ap-southeast-2", "Sydney", -33.9, 151.2),
    ("ap-southeast-3", "Jakarta", -6.2, 106.8),
    ("ap-southeast-4", "Melbourne", -37.8, 145.0),
    ("ap-southeast-5", "Malaysia", 3.1, 101.7),
    ("ap-southeast-6", "New Zealand", -36.8, 174.8),
    ("ap-southeast-7", "Thailand", 13.8, 100.5),
    ("ca-central-1", "Montreal", 45.5, -73.6),
    ("ca-west-1", "Calgary", 51.0, -114.1),
    ("cn-north-1", "Beijing", 39.9, 116.4),
    ("cn-northwest-1", "Ningxia", 37.5, 105.2),
    ("eu-central-1", "Frankfurt", 50.1, 8.7),
    ("eu-central-2", "Zurich", 47.4, 8.5),
    ("eu-north-1", "Stockholm", 59.3, 18.1),
    ("eu-south-1", "Milan", 45.5, 9.2),
    ("eu-south-2", "Spain", 41.6, -0.9),
    ("eu-west-1", "Ireland", 53.3, -6.3),
    ("eu-west-2", "London", 51.5, -0.1),
    ("eu-west-3", "Paris", 48.9, 2.4),
    ("il-central-1", "Tel Aviv", 32.1, 34.8),
    ("me-central-1", "United Arab Emirates", 25.2, 55.3),
    ("me-south-1", "Bahrain", 26.1, 50.6),
    ("mx-central-1", "Mexico", 20.6, -100.4),
    ("sa-east-1", "São Paulo", -23.6, -46.6),
    ("us-east-1", "Northern Virginia", 39.0, -77.5),
    ("us-east-2", "Ohio", 40.0, -83.0),
    ("us-gov-east-1", "Ohio", 40.0, -83.0),
    ("us-gov-west-1", "Oregon", 45.8, -119.7),
    ("us-west-1", "Northern California", 37.4, -122.0),
    ("us-west-2", "Oregon", 45.8, -119.7),
];

impl Place {
    /// The place of a region; none if this build does not know the region.
    pub fn of(region: &str) -> Option<Place> {
        let &(_, city, latitude, longitude) = PLACES.iter().find(|place| place.0 == region)?;
        let city = city.to_owned();
        Some(Place {
            city,
            latitude,
            longitude,
        })
    }
}
