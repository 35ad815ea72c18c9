//! The one library of ciphers that all TLS in a process uses.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

/// The ciphers for a configuration of rustls.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange; deny.toml says why we keep it"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        // rustls would prefer P-384, which ring computes many times slower. A new leader shakes hands with all agents.
        kx_groups: vec![X25519, SECP256R1, SECP384R1],
        ..rustls::crypto::ring::default_provider()
    })
}

/// The ciphers for a server. They lack the key exchange on P-384, because rustls insists on it if the client
/// knows it. That would cost each connection a round trip more.
pub fn server_crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        kx_groups: vec![X25519, SECP256R1],
        ..Arc::unwrap_or_clone(crypto_provider())
    })
}

/// Makes [`crypto_provider`] the default of this process. Call it before you build a client of reqwest, also for
/// plain HTTP.
pub fn install_crypto_provider() {
    // Ignore the error: it means that they are the default already.
    let _ = Arc::unwrap_or_clone(crypto_provider()).install_default();
}
