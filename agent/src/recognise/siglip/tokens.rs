//! Splits a text into SigLIP's tokens by byte-pair encoding. Start with [`Vocabulary::tokens`].

use std::collections::HashMap;

use prost::Message;

/// The model takes exactly this many tokens.
pub const LENGTH: usize = 64;
/// The tokens that end a text, and that fill the rest.
const END: i64 = 1;
const PADDING: i64 = 0;
/// Later characters are left out, which bounds the time. They would seldom fit into [`LENGTH`] tokens.
const CHARACTERS_MAX: usize = 300;

/// What is needed of a file of SentencePiece.
#[derive(Message)]
struct File {
    #[prost(message, repeated, tag = "1")]
    pieces: Vec<Piece>,
}

#[derive(Message)]
struct Piece {
    #[prost(string, tag = "1")]
    text: String,
}

/// The token of each piece of text. Pieces with lower numbers are joined first.
pub struct Vocabulary(HashMap<String, i64>);

impl Vocabulary {
    pub fn parse(file: &[u8]) -> Result<Self, prost::DecodeError> {
        let pieces = File::decode(file)?.pieces.into_iter();
        Ok(Self(pieces.map(|piece| piece.text).zip(0..).collect()))
    }

    /// The [`LENGTH`] tokens of a text. The model has learnt only small letters.
    pub fn tokens(&self, text: &str) -> Vec<i64> {
        let text = text
            .split_whitespace()
            .collect::<Vec<_>>()
            .join("▁")
            .to_lowercase();
        let mut pieces: Vec<String> = text.chars().take(CHARACTERS_MAX).map(String::from).collect();
        let joined = |(at, pair): (usize, &[String])| Some((*self.0.get(&pair.concat())?, at));
        while let Some((_, at)) = pieces.windows(2).enumerate().filter_map(joined).min() {
            let right = pieces.remove(at + 1);
            pieces[at] += &right;
        }
        let mut tokens = Vec::new();
        for piece in pieces {
            match self.0.get(&piece) {
                Some(token) => tokens.push(*token),
                None => tokens.extend(
                    piece
                        .bytes()
                        .filter_map(|byte| self.0.get(&format!("<0x{byte:02X}>"))),
                ),
            }
        }
        tokens.truncate(LENGTH - 1);
        tokens.push(END);
        tokens.resize(LENGTH, PADDING);
        tokens
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_pieces_join_first_and_unknown_letters_become_bytes() {
        let pieces = [
            "<pad>", "<eos>", "<0xC3>", "<0xA4>", "ea", "te", "t", "e", "a", "▁",
        ];
        let vocabulary = Vocabulary(pieces.map(String::from).into_iter().zip(0..).collect());
        assert_eq!(
            vocabulary.tokens(" TEA \n tä")[..8],
            [6, 4, 9, 6, 2, 3, END, PADDING]
        );
        assert_eq!(vocabulary.tokens(&"t".repeat(9_000))[LENGTH - 2..], [6, END]);
    }
}
