//! Signs requests to S3. The library finds the keys as Amazon's tools do, and renews them before they
//! expire. This file lends it files, HTTP, processes and hashes.

use base::Bytes;
use kit::cli::report::{Exit, Failed};
use reqsign_aws_v4::{Credential, DefaultCredentialProvider, RequestSigner};
use reqsign_core::Sleep;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{CommandExecute, CommandOutput, Context, Error, FileRead, HttpSend, OsEnv};
use ring::{digest, hmac};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use ureq::Agent;
use ureq::http::{Request, Response, request::Parts};

/// Outside of Amazon, nothing answers at the address of the instance's metadata.
const CONNECTING: Duration = Duration::from_secs(3);

pub struct Signer {
    signer: reqsign_core::Signer<Credential>,
    runtime: Runtime,
}

#[derive(Clone, Debug)]
struct Machine(Agent);

#[derive(Debug)]
struct Ring;

impl Signer {
    pub fn new(agent: Agent, region: &str) -> Result<Signer, Failed> {
        let machine = Machine(agent);
        let context = Context::new().with_env(OsEnv).with_crypto(Ring);
        let context = context.with_file_read(machine.clone()).with_http_send(machine.clone());
        let context = context.with_command_execute(machine.clone()).with_sleep(machine);
        let (keys, signer) = (DefaultCredentialProvider::new(), RequestSigner::new("s3", region));
        let runtime = Builder::new_current_thread().build();
        let runtime = runtime.map_err(|error| Failed::new(Exit::Unavailable, error.to_string()))?;
        Ok(Signer { signer: reqsign_core::Signer::new(context, keys, signer), runtime })
    }

    pub fn sign(&self, request: &mut Parts) -> Result<(), Failed> {
        self.runtime.block_on(self.signer.sign(request, None)).map_err(|error| {
            let exit = if error.is_retryable() { Exit::Unavailable } else { Exit::Denied };
            Failed::new(exit, format!("no credentials for S3 were found: {error}")).help(
                "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY or AWS_PROFILE, or give this \
                 machine or pod a role",
            )
        })
    }
}

/// In hexadecimal.
pub fn sha256(bytes: &[u8]) -> String {
    reqsign_core::hash::hex_sha256(&Ring, bytes).expect("the hash has its size")
}

fn failed(error: impl std::error::Error + Send + Sync + 'static) -> Error {
    Error::unexpected(error.to_string()).with_source(error)
}

impl FileRead for Machine {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>, Error> {
        std::fs::read(path).map_err(failed)
    }
}

impl HttpSend for Machine {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        let request = self.0.configure_request(request.map(Vec::from));
        let request = request.timeout_connect(Some(CONNECTING)).build();
        let unreachable = |error| failed(error).set_retryable(true);
        let (head, mut body) = self.0.run(request).map_err(unreachable)?.into_parts();
        Ok(Response::from_parts(head, body.read_to_vec().map_err(unreachable)?.into()))
    }
}

impl CommandExecute for Machine {
    async fn command_execute<'a>(
        &'a self,
        program: &'a str,
        args: &'a [&'a str],
    ) -> Result<CommandOutput, Error> {
        let output = std::process::Command::new(program).args(args).output().map_err(failed)?;
        let status = output.status.code().unwrap_or(-1);
        Ok(CommandOutput { status, stdout: output.stdout, stderr: output.stderr })
    }
}

impl Sleep for Machine {
    async fn sleep(&self, duration: Duration) -> Result<(), Error> {
        std::thread::sleep(duration);
        Ok(())
    }
}

impl CryptoProvider for Ring {
    fn sha1(&self, input: &[u8]) -> Result<[u8; 20], Error> {
        sized(digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, input))
    }

    fn sha256(&self, input: &[u8]) -> Result<[u8; 32], Error> {
        sized(digest::digest(&digest::SHA256, input))
    }

    fn hmac_sha1(&self, key: &[u8], input: &[u8]) -> Result<[u8; 20], Error> {
        sized(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key), input))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> Result<[u8; 32], Error> {
        sized(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), input))
    }
}

fn sized<const N: usize>(hash: impl AsRef<[u8]>) -> Result<[u8; N], Error> {
    hash.as_ref().try_into().map_err(failed)
}
