//! The rep's to-do list: photos to take again, actions and questions, each with its place. The rep can tick off retakes
//! and actions. The browser keeps the ticks while the tab is open, and sends them nowhere.

use maud::{Html, html};

use crate::report::{Action, Question};
use crate::visit::Answer;

use super::views::Zoom;
use super::{Page, name, section};

/// Placeholder for the product's name in a translated sentence, so that the name can get its own markup.
const NAME: &str = "\u{fffc}";

impl Page<'_> {
    pub fn retakes(&self) -> Html {
        let retakes = &self.report.retakes;
        let list = html! {
            @if !retakes.is_empty() {
                ul.todo {
                    @for retake in retakes {
                        li.retake {
                            (self.task(&retake.id, retake.answer.as_ref(), &html! { (retake.text) }))
                            div.where { (self.view(retake.photo, None, Zoom::Place, &html! {})) }
                        }
                    }
                }
            }
        };
        section(self.texts.retakes, list)
    }

    pub fn requests(&self) -> Html {
        let requests = &self.report.requests;
        let list = html! {
            @if !requests.is_empty() {
                ul.todo {
                    @for request in requests {
                        li.retake { (self.task(&request.id, request.answer.as_ref(), &html! { bdi { (request.text) } })) }
                    }
                }
            }
        };
        section(self.texts.requests, list)
    }

    pub fn actions(&self) -> Html {
        let actions = &self.report.actions;
        let nothing = if !self.report.complete && !self.report.is_partial() {
            self.labels.no_actions_yet
        } else if self.report.all_checked {
            self.texts.no_actions
        } else {
            self.texts.not_all_checked
        };
        let list = html! {
            @if actions.is_empty() {
                @if !self.report.has_open_gaps() { p { (nothing) } }
            } @else {
                ol.todo {
                    @for action in actions {
                        li {
                            (self.task(&action.id, action.answer.as_ref(), &self.sentence(action)))
                            div.where { (self.product(&action.sku)) (self.places(action)) }
                        }
                    }
                }
            }
        };
        section(self.texts.actions, list)
    }

    /// Where to act. A move shows where the pack goes, and then where it stands.
    fn places(&self, action: &Action) -> Html {
        let caption = |text: &str| html! { @if action.to.is_some() { b { (text) } " " } };
        html! {
            @if let Some(to) = action.to {
                (self.view(to.photo, Some(to.area), Zoom::Place, &caption(self.labels.goes_here)))
            }
            @if let Some(photo) = action.photo {
                (self.view(photo, action.area, Zoom::Place, &caption(self.labels.stands_here)))
            }
        }
    }

    pub fn gaps(&self) -> Html {
        let list = html! {
            @if !self.report.gaps.is_empty() {
                ul.todo {
                    @for gap in &self.report.gaps {
                        @let area = gap.tag.iter().fold(gap.region.area, |area, tag| area.union(tag.area));
                        li {
                            (self.task(&gap.id, gap.answer.as_ref(), &html! {
                                (gap.text)
                                @if let Some(product) = gap.confirmed().and_then(|sku| self.report.product(sku)) { br; b { (name(&product.name)) } }
                            }))
                            div.where { (self.view(gap.region.photo, Some(area), Zoom::Place, &html! {})) }
                        }
                    }
                }
            }
        };
        section(self.texts.gaps, list)
    }

    pub fn questions(&self) -> Html {
        let questions = &self.report.questions;
        let some = |later: bool| {
            html! {
                ul.todo { @for question in questions { @if question.later == later { li.question { (self.question(question)) } } } }
            }
        };
        let list = html! {
            @if !questions.is_empty() {
                p.hint { small { (self.labels.how_to_answer) } }
                (some(false))
                @if questions.iter().any(|question| question.later) {
                    details { summary { (self.texts.more_questions) } (some(true)) }
                }
            }
        };
        section(self.texts.questions, list)
    }

    fn question(&self, question: &Question) -> Html {
        html! {
            div.ask {
                (self.product(&question.sku))
                div {
                    p { (with_name(&(self.texts.question)(NAME, question.family.is_some()), &question.name)) }
                    (self.answer(question.answer.as_ref()))
                    @if question.answer.is_none() && question.places.is_empty() {
                        small { (self.labels.no_places) }
                    }
                }
            }
            @if question.answer.is_none() && !question.places.is_empty() {
                div.places {
                    @for (number, place) in (1..).zip(&question.places) {
                        @let caption = html! { b { ((self.labels.place)(number)) } " " };
                        (self.view(place.photo, Some(place.area), Zoom::Pack, &caption))
                    }
                }
            }
        }
    }

    /// A to-do item with a checkbox. The checkbox is named `id`, so that the browser can restore its state.
    fn task(&self, id: &str, answer: Option<&Answer>, text: &Html) -> Html {
        html! {
            label {
                input type="checkbox" name=(id) checked[answer.is_some()];
                span { (text) }
            }
            (self.answer(answer))
        }
    }

    fn answer(&self, answer: Option<&Answer>) -> Html {
        html! {
            @if let Some(answer) = answer {
                p.answer {
                    ((self.texts.verdict)(answer.verdict))
                    @if !answer.note.is_empty() { ": " (name(&answer.note)) }
                }
            }
        }
    }

    /// The action's priority and the sentence of [`Action::text`].
    fn sentence(&self, action: &Action) -> Html {
        html! { (action.priority) ". " (with_name(&(self.texts.action)(NAME, &action.task), &action.name)) }
    }
}

/// A sentence with the product's name in bold in the place of [`NAME`].
fn with_name(sentence: &str, product: &str) -> Html {
    let (before, after) = sentence.split_once(NAME).unwrap_or((sentence, ""));
    html! { (before) b { (name(product)) } (after) }
}
