//! Where the photos that were joined so far lie. Start with [`Atlas`].

use super::align::Alignment;
use super::view::{View, squared_distance};
use crate::geometry::Transform;

/// Two chains of photos put a pack at most this many facings apart. The twin of a bay is further away.
const APART_MOST: f64 = 4.0;

pub struct Atlas {
    /// For each photo, a number that all photos of its fixture share.
    pub fixtures: Vec<usize>,
    /// For each photo, the map to the photo with that number.
    maps: Vec<Transform>,
}

impl Atlas {
    pub fn new(photos: usize) -> Atlas {
        Atlas {
            fixtures: (0..photos).collect(),
            maps: vec![Transform::similarity(1.0, 0.0); photos],
        }
    }

    /// True if a chain of overlaps leads from one photo to the other.
    pub fn connects(&self, [first, second]: [usize; 2]) -> bool {
        self.fixtures[first] == self.fixtures[second]
    }

    /// The map from the second photo to the first along such a chain.
    fn chain(&self, photos @ [first, second]: [usize; 2]) -> Option<Transform> {
        let back = self.connects(photos).then(|| self.maps[first].inverse())??;
        Some(self.maps[second].then(&back))
    }

    /// True if a chain puts the photos elsewhere than `found` does.
    pub fn contradicts(&self, photos: [usize; 2], found: &Alignment, views: &[View]) -> bool {
        self.chain(photos)
            .is_some_and(|chain| is_elsewhere(&found.pairs, &chain, photos.map(|photo| &views[photo])))
    }

    /// True if a chain puts each matched item of `found` on its partner. That settles a doubt between two alignments.
    pub fn confirms(&self, photos: [usize; 2], found: &Alignment, views: &[View]) -> bool {
        let [first, second] = photos.map(|photo| &views[photo]);
        self.chain(photos).is_some_and(|chain| {
            found.pairs.iter().all(|&[ours, theirs]| {
                squared_distance(first.items[ours].centre, chain.apply(second.items[theirs].centre))
                    < (first.facing / 2.0).powi(2)
            })
        })
    }

    /// True if a chain puts the middle of the second photo on the first.
    pub fn stacks(&self, photos @ [first, second]: [usize; 2], views: &[View]) -> bool {
        self.chain(photos).is_some_and(|chain| {
            let middle = chain.apply(views[second].size.map(|side| side / 2.0));
            (0..2).all(|axis| (0.0..views[first].size[axis]).contains(&middle[axis]))
        })
    }

    /// Joins two fixtures by the `map` from the second photo to the first.
    pub fn join(&mut self, [first, second]: [usize; 2], map: &Transform) {
        let (kept, joined) = (self.fixtures[first], self.fixtures[second]);
        let across = self.maps[second]
            .inverse()
            .map_or(*map, |back| back.then(map))
            .then(&self.maps[first]);
        for (fixture, map) in self.fixtures.iter_mut().zip(&mut self.maps) {
            if *fixture == joined && joined != kept {
                (*fixture, *map) = (kept, map.then(&across));
            }
        }
    }
}

/// True if `map` puts the items of each pair so far apart that they stand in different bays.
pub fn is_elsewhere(pairs: &[[usize; 2]], map: &Transform, [first, second]: [&View; 2]) -> bool {
    pairs.iter().all(|&[ours, theirs]| {
        let apart = squared_distance(first.items[ours].centre, map.apply(second.items[theirs].centre));
        apart > (APART_MOST * first.facing).powi(2)
    })
}
