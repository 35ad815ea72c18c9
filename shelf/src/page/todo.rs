//! The rep's to-do list: photos to take again, then actions, each with its place. The rep can tick the items off. The
//! browser keeps the ticks while the tab is open, and sends them nowhere.

use maud::{Markup, html};

use crate::report::Action;
use crate::visit::Answer;

use super::{Page, name, section};

/// Placeholder for the product's name in a translated sentence, so that the name can get its own markup.
const NAME: &str = "\u{fffc}";

impl Page<'_> {
    pub fn retakes(&self) -> Markup {
        let retakes = &self.report.retakes;
        let list = html! {
            @if !retakes.is_empty() {
                ul.todo {
                    @for retake in retakes {
                        li.retake {
                            (self.task(&retake.id, retake.answer.as_ref(), &html! { (retake.text) }))
                            (self.link(retake.photo, None))
                        }
                    }
                }
            }
        };
        section(self.texts.retakes, &list)
    }

    pub fn actions(&self) -> Markup {
        let actions = &self.report.actions;
        let nothing = match self.report.complete {
            true => self.texts.no_actions,
            false => self.labels.no_actions_yet,
        };
        let list = html! {
            @if actions.is_empty() {
                p { (nothing) }
            } @else {
                ol.todo {
                    @for action in actions {
                        li {
                            (self.task(&action.id, action.answer.as_ref(), &self.sentence(action)))
                            @if let Some(photo) = action.photo {
                                (self.link(photo, action.area))
                            }
                        }
                    }
                }
            }
        };
        section(self.texts.actions, &list)
    }

    /// A to-do item with a checkbox. The checkbox is named `id`, so that the browser can restore its state.
    fn task(&self, id: &str, answer: Option<&Answer>, text: &Markup) -> Markup {
        html! {
            label {
                input type="checkbox" name=(id) checked[answer.is_some()];
                span { (text) }
            }
            @if let Some(answer) = answer {
                p.answer {
                    ((self.texts.verdict)(answer.verdict))
                    @if !answer.note.is_empty() { ": " (name(&answer.note)) }
                }
            }
        }
    }

    /// The action's priority and the sentence of [`Action::text`], with the product's name in bold.
    fn sentence(&self, action: &Action) -> Markup {
        let sentence = (self.texts.action)(NAME, &action.task);
        let (before, after) = sentence.split_once(NAME).unwrap_or((&sentence, ""));
        html! { (action.priority) ". " (before) b { (name(&action.name)) } (after) }
    }
}
