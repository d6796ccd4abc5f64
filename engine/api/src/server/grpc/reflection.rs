//! gRPC server reflection.

use prost::Message;
use prost_types::{FileDescriptorProto, FileDescriptorSet};
use std::{collections::BTreeMap, sync::Arc};
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};
use tonic_reflection::pb::{v1, v1alpha};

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

/// A request of a client, in any version of the protocol.
enum Query {
    File(String),
    Symbol(String),
    Services,
    /// There are none.
    Extensions,
}

/// A response, independent of the protocol version.
enum Resolved {
    File(Vec<u8>),
    Services(Vec<String>),
    Nothing,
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

    fn resolve(&self, query: &Query) -> Result<Resolved, Status> {
        let found = match query {
            Query::Services => return Ok(Resolved::Services(self.services.clone())),
            Query::Extensions => return Ok(Resolved::Nothing),
            Query::File(name) => self.files.get(name),
            Query::Symbol(name) => self.symbols.get(name),
        };
        let found = found.ok_or_else(|| Status::not_found("file or symbol not found"))?;
        Ok(Resolved::File(found.to_vec()))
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

/// The same service in two versions of its protocol.
macro_rules! reflection {
    ($($version:ident)*) => { $(
        #[tonic::async_trait]
        impl $version::server_reflection_server::ServerReflection for Reflection {
            type ServerReflectionInfoStream = std::pin::Pin<
                Box<dyn Stream<Item = Result<$version::ServerReflectionResponse, Status>> + Send>,
            >;

            async fn server_reflection_info(
                &self,
                request: Request<Streaming<$version::ServerReflectionRequest>>,
            ) -> Result<Response<Self::ServerReflectionInfoStream>, Status> {
                use $version::{
                    server_reflection_request::MessageRequest as Q,
                    server_reflection_response::MessageResponse as A, *,
                };
                let all = self.clone();
                let responses = request.into_inner().map(move |message| {
                    let message = message?;
                    let query = match message.message_request.clone() {
                        Some(Q::FileByFilename(name)) => Query::File(name),
                        Some(Q::FileContainingSymbol(name)) => Query::Symbol(name),
                        Some(Q::ListServices(_)) => Query::Services,
                        Some(Q::FileContainingExtension(_) | Q::AllExtensionNumbersOfType(_)) => {
                            Query::Extensions
                        }
                        None => return Err(Status::invalid_argument("the request is empty")),
                    };
                    let response = match all.resolve(&query) {
                        Ok(Resolved::File(file)) => A::FileDescriptorResponse(FileDescriptorResponse {
                            file_descriptor_proto: vec![file],
                        }),
                        Ok(Resolved::Services(names)) => A::ListServicesResponse(ListServiceResponse {
                            service: names.into_iter().map(|name| ServiceResponse { name }).collect(),
                        }),
                        Ok(Resolved::Nothing) => {
                            A::AllExtensionNumbersResponse(ExtensionNumberResponse::default())
                        }
                        Err(status) => A::ErrorResponse(ErrorResponse {
                            error_code: status.code() as i32,
                            error_message: status.message().to_owned(),
                        }),
                    };
                    Ok(ServerReflectionResponse {
                        valid_host: message.host.clone(),
                        original_request: Some(message),
                        message_response: Some(response),
                    })
                });
                Ok(Response::new(Box::pin(responses)))
            }
        }
    )* };
}

reflection! { v1 v1alpha }
