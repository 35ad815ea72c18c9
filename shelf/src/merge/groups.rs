//! Items on different photos that are one and the same thing. Start with [`Groups`].

use std::collections::BTreeMap;

/// A photo, and an item on it.
pub type Member = [usize; 2];

/// Groups of items that are the same thing. A group has at most one item from each photo.
#[derive(Default)]
pub struct Groups {
    groups: Vec<Vec<Member>>,
    /// The index of each item's group.
    of: BTreeMap<Member, usize>,
}

impl Groups {
    /// Records that the two items of each pair are the same thing, and skips pairs that contradict earlier ones. If at
    /// least half of the pairs contradict, records nothing and returns false.
    pub fn join(&mut self, pairs: &[[Member; 2]]) -> bool {
        let fitting = pairs.iter().filter(|pair| self.fitting(**pair).is_some()).count();
        if !pairs.is_empty() && 2 * fitting <= pairs.len() {
            return false;
        }
        for pair in pairs {
            if let Some([one, other]) = self.fitting(*pair).filter(|[one, other]| one != other) {
                let moved = std::mem::take(&mut self.groups[other]);
                self.of.extend(moved.iter().map(|member| (*member, one)));
                self.groups[one].extend(moved);
            }
        }
        true
    }

    /// The groups of a pair's two items; `None` if they are different groups and some photo has an item in both.
    fn fitting(&mut self, pair: [Member; 2]) -> Option<[usize; 2]> {
        let groups = pair.map(|member| self.group(member));
        let [one, other] = groups.map(|group| &self.groups[group]);
        let is_in_both = one
            .iter()
            .any(|[photo, _]| other.iter().any(|[same, _]| same == photo));
        (groups[0] == groups[1] || !is_in_both).then_some(groups)
    }

    fn group(&mut self, member: Member) -> usize {
        *self.of.entry(member).or_insert_with(|| {
            self.groups.push(vec![member]);
            self.groups.len() - 1
        })
    }

    pub fn has(&self, member: Member) -> bool {
        self.of.contains_key(&member)
    }

    /// The items of each group. A group that was merged into another one is empty.
    pub fn iter(&self) -> impl Iterator<Item = &[Member]> {
        self.groups.iter().map(Vec::as_slice)
    }
}
