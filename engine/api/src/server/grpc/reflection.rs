//! gRPC server reflection.

use super::{Call, method};
use http::{Request, Response};
use prost::Message;
use prost_types::{FileDescriptorProto, FileDescriptorSet};
use std::{collections::BTreeMap, sync::Arc};
use tokio_stream::StreamExt;
use tonic::{Code, Status, body::Body};
use tonic_reflection::pb::{
    v1::{
        self, server_reflection_request::MessageRequest,
        server_reflection_response::MessageResponse,
    },
    v1alpha,
};

/// Server reflection: lists the services and describes their message types.
///
/// The server of `tonic-reflection` needs tokio's tasks, which the simulator does not have.
#[derive(Clone, Default)]
pub struct Reflection {
    /// Encoded files, by name.
    files: BTreeMap<String, Arc<Vec<u8>>>,
    /// The file that describes each symbol.
    symbols: BTreeMap<String, Arc<Vec<u8>>>,
    services: Vec<String>,
}

impl Reflection {
    /// A description of the reflection services themselves.
    pub fn new() -> Reflection {
        let all = Reflection::default().with(v1::FILE_DESCRIPTOR_SET);
        all.with(v1alpha::FILE_DESCRIPTOR_SET)
    }

    /// Adds the files of an encoded `FileDescriptorSet`.
    ///
    /// # Panics
    /// When it does not decode.
    #[must_use]
    pub fn with(mut self, set: &[u8]) -> Reflection {
        let set = FileDescriptorSet::decode(set).expect("descriptors made by the compiler");
        for file in set.file {
            let encoded = Arc::new(file.encode_to_vec());
            for name in symbols(&file) {
                self.symbols.insert(name, encoded.clone());
            }
            let package = file.package().to_owned();
            let services = file.service.iter();
            self.services
                .extend(services.map(|service| format!("{package}.{}", service.name())));
            self.files.insert(file.name().to_owned(), encoded);
        }
        self
    }

    /// Serves a call to either version of the service. Their messages have the same encoding.
    pub fn serve(self: Arc<Self>, request: Request<Body>) -> Response<Body> {
        if method(request.uri()) != "ServerReflectionInfo" {
            return Status::unimplemented("unknown method").into_http();
        }
        Call::new(request.into_body())
            .duplex(|requests| requests.map(move |request| self.respond(request?)))
    }

    pub(crate) fn respond(
        &self,
        request: v1::ServerReflectionRequest,
    ) -> Result<v1::ServerReflectionResponse, Status> {
        let response = match &request.message_request {
            Some(MessageRequest::FileByFilename(name)) => describe(self.files.get(name)),
            Some(MessageRequest::FileContainingSymbol(name)) => describe(self.symbols.get(name)),
            Some(MessageRequest::ListServices(_)) => {
                let names = self.services.iter().cloned();
                let service = names.map(|name| v1::ServiceResponse { name }).collect();
                MessageResponse::ListServicesResponse(v1::ListServiceResponse { service })
            }
            // No file has extensions.
            Some(
                MessageRequest::FileContainingExtension(_)
                | MessageRequest::AllExtensionNumbersOfType(_),
            ) => MessageResponse::AllExtensionNumbersResponse(Default::default()),
            None => return Err(Status::invalid_argument("the request is empty")),
        };
        Ok(v1::ServerReflectionResponse {
            valid_host: request.host.clone(),
            original_request: Some(request),
            message_response: Some(response),
        })
    }
}

fn describe(file: Option<&Arc<Vec<u8>>>) -> MessageResponse {
    match file {
        Some(file) => MessageResponse::FileDescriptorResponse(v1::FileDescriptorResponse {
            file_descriptor_proto: vec![file.to_vec()],
        }),
        None => MessageResponse::ErrorResponse(v1::ErrorResponse {
            error_code: Code::NotFound as i32,
            error_message: "file or symbol not found".to_owned(),
        }),
    }
}

/// The full names of a file's services, their methods, and its messages and enums.
fn symbols(file: &FileDescriptorProto) -> Vec<String> {
    let package = file.package();
    let mut names: Vec<String> = Vec::new();
    for service in &file.service {
        names.push(service.name().to_owned());
        let methods = service.method.iter();
        names.extend(methods.map(|method| format!("{}.{}", service.name(), method.name())));
    }
    let mut open: Vec<_> = file
        .message_type
        .iter()
        .map(|descriptor| (descriptor.name().to_owned(), descriptor))
        .collect();
    while let Some((name, message)) = open.pop() {
        let inner = message.nested_type.iter();
        open.extend(inner.map(|descriptor| (format!("{name}.{}", descriptor.name()), descriptor)));
        names.extend(
            message
                .enum_type
                .iter()
                .map(|descriptor| format!("{name}.{}", descriptor.name())),
        );
        names.push(name);
    }
    names.extend(
        file.enum_type
            .iter()
            .map(|descriptor| descriptor.name().to_owned()),
    );
    names
        .iter()
        .map(|name| format!("{package}.{name}"))
        .collect()
}
