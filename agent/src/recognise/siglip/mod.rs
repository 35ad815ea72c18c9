//! SigLIP 2, a pretrained model that describes pictures and texts in one space. Start with [`Siglip`].
//!
//! [`install`] fetches its published weights, [`convert`] makes ONNX files of them, and [`tokens`] prepares texts.

mod convert;
mod embedding;
pub mod install;
mod tokens;

use image::RgbImage;
use ort::environment::Environment;
use ort::session::Session;
use ort::value::{DynValue, Tensor};
use rebound_agent_protocol::frame::Failure;
use rebound_agent_protocol::manifest::Manifest;

pub use convert::SIDE;
pub use embedding::Embedding;
use tokens::Vocabulary;

/// The most slots that one photo uses. ONNX Runtime needs a copy of the model for each, of about 130 MB.
const SLOTS_MAX: usize = 4;

/// The models for pictures and for texts. Each copy is loaded when it is first needed.
pub struct Siglip {
    files: Files,
    vision: [Option<Session>; SLOTS_MAX],
    text: Option<(Vocabulary, Session)>,
    /// The mean embedding of packs in shops. It is what all packs share, and tells none from another.
    pub mean_pack: Embedding,
}

struct Files {
    manifest: Manifest,
    environment: Environment,
    threads: usize,
}

impl Siglip {
    /// Verifies and loads the model for pictures.
    pub fn load(manifest: &Manifest, environment: &Environment, threads: usize) -> Result<Self, Failure> {
        let files = Files {
            manifest: manifest.clone(),
            environment: environment.clone(),
            threads,
        };
        let mean_pack = Embedding::from_bytes(&files.read("siglip-mean")?);
        let mut vision = [const { None }; SLOTS_MAX];
        vision[0] = Some(files.session("siglip-vision")?);
        Ok(Self {
            mean_pack: mean_pack.ok_or_else(|| failed("its mean pack has a wrong size"))?,
            files,
            vision,
            text: None,
        })
    }

    /// Describes pictures of [`SIDE`] by [`SIDE`] pixels, on up to `spare_slots` more threads.
    pub fn describe(&mut self, pictures: &[RgbImage], spare_slots: usize) -> Result<Vec<Embedding>, Failure> {
        // Names are described only after an import, so give their 300 MB back.
        self.text = None;
        let files = &self.files;
        let work = |session: &mut Option<Session>, pictures: &[RgbImage]| {
            let session = match session {
                Some(session) => session,
                None => session.insert(files.session("siglip-vision")?),
            };
            let describe = |picture: &RgbImage| {
                let pixels = Tensor::from_array(([1, SIDE as usize, SIDE as usize, 3], picture.to_vec()));
                run(session, pixels.map_err(failed)?.into_dyn())
            };
            pictures.iter().map(describe).collect::<Result<Vec<_>, _>>()
        };
        let each = pictures.len().div_ceil(1 + spare_slots.min(SLOTS_MAX - 1)).max(1);
        let parts = self.vision.iter_mut().zip(pictures.chunks(each));
        std::thread::scope(|scope| {
            let threads: Vec<_> = parts
                .map(|(session, part)| scope.spawn(move || work(session, part)))
                .collect();
            let mut all = Vec::new();
            for thread in threads {
                all.extend(thread.join().map_err(|_| failed("a thread panicked"))??);
            }
            Ok(all)
        })
    }

    /// Describes a text.
    pub fn describe_text(&mut self, text: &str) -> Result<Embedding, Failure> {
        let (vocabulary, session) = match &mut self.text {
            Some(loaded) => loaded,
            none => {
                let vocabulary = Vocabulary::parse(&self.files.read("siglip-tokens")?).map_err(failed)?;
                none.insert((vocabulary, self.files.session("siglip-text")?))
            }
        };
        let tokens = Tensor::from_array(([tokens::LENGTH], vocabulary.tokens(text)));
        run(session, tokens.map_err(failed)?.into_dyn())
    }
}

impl Files {
    fn read(&self, role: &str) -> Result<Vec<u8>, Failure> {
        self.manifest.read_file(role).map_err(failed)
    }

    fn session(&self, role: &str) -> Result<Session, Failure> {
        super::session::load(&self.environment, &self.read(role)?, self.threads).map_err(failed)
    }
}

fn run(session: &mut Session, input: DynValue) -> Result<Embedding, Failure> {
    let outputs = session.run(ort::inputs![input]).map_err(failed)?;
    let (_, values) = outputs[0].try_extract_tensor::<f32>().map_err(failed)?;
    Embedding::new(values)
        .map(Embedding::unit)
        .ok_or_else(|| failed("its output is no embedding"))
}

fn failed(why: impl std::fmt::Display) -> Failure {
    Failure::recogniser(format!("SigLIP failed: {why}"))
}
