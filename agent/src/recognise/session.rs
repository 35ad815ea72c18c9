//! Loads models into ONNX Runtime.

use ort::environment::Environment;
use ort::ep::{CUDA, ExecutionProvider};
use ort::session::Session;
use ort::session::builder::GraphOptimizationLevel;

use super::runtime;

/// How a model in ONNX begins the name of another file that has weights: the key `location`, and a value.
const OTHER_FILE: &[u8] = b"\x0a\x08location\x12";

/// Loads ONNX Runtime's library and initialises it; call this once per process. ONNX Runtime logs to stderr.
pub fn environment() -> Result<Environment, String> {
    environment_on(None)
}

/// The one environment that the tests of a process share. `None` if ONNX Runtime is not installed.
#[cfg(test)]
pub fn for_tests() -> Option<&'static Environment> {
    static SHARED: std::sync::OnceLock<Environment> = std::sync::OnceLock::new();
    rebound_needs::Need::ONNX_RUNTIME
        .met(runtime::find().is_ok())
        .then(|| SHARED.get_or_init(|| environment().unwrap()))
}

/// Whether ONNX Runtime's library was built for CUDA, so that models can run on GPUs.
pub fn has_cuda() -> Result<bool, String> {
    environment()?;
    Ok(CUDA::is_available().unwrap_or(false))
}

/// Like [`environment`], but models run on this GPU, if ONNX Runtime's library was built for CUDA.
pub fn environment_on(gpu: Option<i32>) -> Result<Environment, String> {
    let library = runtime::find().map_err(|error| error.to_string())?;
    let failed =
        |error: &dyn std::fmt::Display| format!("{} cannot be used: {error}", library.path.display());
    let builder = ort::init_from(&library.path).map_err(|error| failed(&error))?;
    let cuda = match gpu {
        Some(device) if CUDA::is_available().unwrap_or(false) => {
            // Fail if the GPU cannot be used. Otherwise ONNX Runtime would fall back to the CPU, and the GPU would cost
            // money while it is idle.
            vec![CUDA::default().with_device_id(device).build().error_on_failure()]
        }
        Some(_) => {
            eprintln!(
                "{} was not built for CUDA, so the processor runs the models",
                library.path.display()
            );
            Vec::new()
        }
        None => Vec::new(),
    };
    builder
        .with_execution_providers(cuda)
        .with_name("rebound")
        .with_telemetry(false)
        .build()
        .map_err(|error| failed(&error))
}

/// Loads a model from memory. ONNX Runtime refuses a model that refers to other files.
pub fn load(environment: &Environment, model: &[u8], threads: usize) -> Result<Session, String> {
    fn text(error: impl std::fmt::Display) -> String {
        error.to_string()
    }
    let builder = Session::builder(environment).map_err(text)?;
    let builder = builder
        .with_optimization_level(GraphOptimizationLevel::Level3)
        .map_err(text)?;
    let builder = builder.with_intra_threads(threads).map_err(text)?;
    // Waiting threads must sleep: spinning would take CPU time from the machine's other recognisers.
    let builder = builder.with_intra_op_spinning(false).map_err(text)?;
    // A pattern takes one large block beside the arena's others, as soon as a size of input comes a second time.
    let builder = builder.with_memory_pattern(false).map_err(text)?;
    let mut builder = builder.with_inter_threads(1).map_err(text)?;
    builder.commit_from_memory(model).map_err(|error| {
        if model.windows(OTHER_FILE.len()).any(|bytes| bytes == OTHER_FILE) {
            return "its weights are in a second file; export it with `external_data=False`, or join the files with \
                    `onnx.save(onnx.load(\"model.onnx\"), \"whole.onnx\")`"
                .to_owned();
        }
        text(error)
    })
}
