// Generates the Connect client in src/gen from api.binpb, as protoc would.
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as wkt from "@bufbuild/protobuf/wkt";

const { file } = fromBinary(wkt.FileDescriptorSetSchema, readFileSync("api.binpb"));
const request = create(wkt.CodeGeneratorRequestSchema, {
  protoFile: file,
  fileToGenerate: file.map((f) => f.name).filter((name) => name.startsWith("api/")),
  parameter: "target=ts",
});
const output = execFileSync(process.execPath, ["node_modules/.bin/protoc-gen-es"], {
  input: toBinary(wkt.CodeGeneratorRequestSchema, request),
  maxBuffer: Infinity,
});
const response = fromBinary(wkt.CodeGeneratorResponseSchema, output);
if (response.error) throw new Error(response.error);
rmSync("src/gen", { recursive: true, force: true });
mkdirSync("src/gen");
for (const { name, content } of response.file) writeFileSync(`src/gen/${basename(name)}`, content);
