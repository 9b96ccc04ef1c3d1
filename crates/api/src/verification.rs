//! Checks the signature of a verification report.

use signature::from_hex;
use types::{NodeId, codec};

use crate::view::{SignedVerification, Verification};

/// What a node signs begins with this, so that no other signature of its key can be taken for it.
const PURPOSE: &str = "muster verification 1";

/// Version of the form.
pub const VERSION: u32 = 1;

/// Why a signed verification is not to be believed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Forged {
    /// It is of another version of this program.
    #[error("it has form {0}, and this version of muster knows form {VERSION}")]
    Version(u32),
    /// The signature is not of this content by this node.
    #[error(
        "the signature is not of this content: it was changed after {0} signed it, or {0} did not sign it"
    )]
    Signature(String),
}

/// Checks that the content is what the named node signed. Whether that node is to be trusted is for the reader to know.
///
/// # Errors
/// It is not, or the form is unknown.
pub fn check(signed: &SignedVerification) -> Result<(), Forged> {
    let verification = &signed.verification;
    if verification.version != VERSION {
        return Err(Forged::Version(verification.version));
    }
    let signature = &signed.signature;
    let node = signature.node.parse::<NodeId>();
    let bytes = from_hex(&signature.signature);
    let is_signed = match (node, bytes) {
        (Ok(node), Some(bytes)) => signature::verify(&node, &signed_bytes(verification), &bytes),
        _ => false,
    };
    match is_signed {
        true => Ok(()),
        false => Err(Forged::Signature(signature.name.clone())),
    }
}

/// The bytes that a node signs.
///
/// # Panics
/// Never: a report has only text keys.
#[must_use]
pub fn signed_bytes(verification: &Verification) -> Vec<u8> {
    let json = serde_json::to_vec(verification).expect("it has text keys only");
    codec::encode(&(PURPOSE, json))
}
