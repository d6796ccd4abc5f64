"""gRPC's client against the engine's port: doors_grpc.py PORT"""
import sys

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

address = f"127.0.0.1:{sys.argv[1]}"
channel = grpc.insecure_channel(address)


def refused(method, message=b"", channel=channel, **options):
    try:
        channel.unary_unary(method)(message, timeout=options.get("timeout", 10))
    except grpc.RpcError as error:
        return error.code()
    sys.exit(f"{method} was carried out")


check = "/grpc.health.v1.Health/Check"
assert channel.unary_unary(check)(b"", timeout=10) == b"\x08\x01", "it serves"
assert channel.unary_unary(check)(b"\x0a\x02kv", timeout=10) == b"\x08\x01"
assert next(channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", timeout=10)) == b"\x08\x01"
known = ProtoReflectionDescriptorDatabase(channel)
assert "grpc.health.v1.Health" in known.get_services()
service = known.FindFileContainingSymbol("grpc.health.v1.Health.Check").service[0]
assert [method.name for method in service.method] == ["Check", "Watch"]
for name in ["urlfrontier.URLFrontier", "inference.GRPCInferenceService", "flagd.evaluation.v1.Service"]:
    assert name in known.get_services(), name
flagd = DescriptorPool(known).FindServiceByName("flagd.evaluation.v1.Service")
assert [method.name for method in flagd.methods] == [
    "ResolveBoolean", "ResolveString", "ResolveFloat", "ResolveInt", "ResolveObject", "EventStream", "ResolveAll"
]

code = grpc.StatusCode
assert refused(check, b"\x0a\x04none") == code.NOT_FOUND
assert refused("/no.Such/Method") == code.UNIMPLEMENTED
assert refused(check, b"\0" * 8_000_000) == code.OUT_OF_RANGE
gzip = grpc.insecure_channel(address, compression=grpc.Compression.Gzip)
assert refused(check, b"\x0a\xff\x01" + b"k" * 255, gzip) == code.UNIMPLEMENTED
