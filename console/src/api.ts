// Clients of the API at one node.
import type { DescService } from "@bufbuild/protobuf";
import { type CallOptions, Code, ConnectError, createClient } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";
import { ClusterFSService } from "./gen/clusterfs_pb";
import { DocumentService, HistoryService, SignInService, StatusService } from "./gen/console_pb";
import { FenceService } from "./gen/fencing_pb";
import { GlobalService } from "./gen/global_pb";
import { MachineService } from "./gen/machine_pb";
import { MapService } from "./gen/map_pb";
import { RecipeService } from "./gen/recipes_pb";
import { ReplicaService, SiteService } from "./gen/replicas_pb";
import { RunService } from "./gen/runs_pb";
import { BackupService } from "./gen/servicebackups_pb";
import * as services from "./gen/services_pb";
import { SnapshotService } from "./gen/snapshots_pb";
import { DiskGroupService, TaskService, VolumeService } from "./gen/volumes_pb";
import { token } from "./session";
import { t } from "./text";

export function connect(baseUrl: string) {
  const transport = createConnectTransport({
    baseUrl,
    // Fields that this client does not know survive a round trip only in the binary form.
    useBinaryFormat: true,
    interceptors: [
      (next) => (request) => {
        request.header.set("Authorization", `Bearer ${token()}`);
        return next(request);
      },
    ],
  });
  const client = <S extends DescService>(service: S) => createClient(service, transport);
  return {
    baseUrl,
    backups: client(BackupService),
    config: client(services.ConfigService),
    diskGroups: client(DiskGroupService),
    documents: client(DocumentService),
    events: client(services.EventService),
    explain: client(services.ExplainService),
    fence: client(FenceService),
    fileSystems: client(ClusterFSService),
    global: client(GlobalService),
    groups: client(services.GroupService),
    history: client(HistoryService),
    machine: client(MachineService),
    map: client(MapService),
    nodes: client(services.NodeService),
    operations: client(services.OperationService),
    quorum: client(services.QuorumService),
    recipes: client(RecipeService),
    replicas: client(ReplicaService),
    resources: client(services.ResourceService),
    runs: client(RunService),
    signIn: client(SignInService),
    simulate: client(services.SimulateService),
    sites: client(SiteService),
    snapshots: client(SnapshotService),
    status: client(StatusService),
    tasks: client(TaskService),
    types: client(services.TypeService),
    users: client(services.UserService),
    volumes: client(VolumeService),
  };
}

export type Api = ReturnType<typeof connect>;

const withHeader =
  (name: string) =>
  (value: string, o: CallOptions): CallOptions => {
    const headers = new Headers(o.headers);
    headers.set(name, encodeURIComponent(value));
    return { ...o, headers };
  };

/** The asked node passes the call on to another node, or to another site. */
export const onNode = withHeader("Holdfast-Node");
export const atSite = withHeader("Holdfast-Site");
/** The event of a change records its reason. */
export const withReason = withHeader("Holdfast-Reason");

/** What the API has refused and why, or that nothing has answered. */
export interface Problem {
  code: Code;
  message: string;
  next: string;
  faults: services.Fault[];
  unanswered: boolean;
}

export function problemOf(reason: unknown): Problem {
  const error = ConnectError.from(reason);
  const [detail] = error.findDetails(services.ErrorDetailSchema);
  const unanswered =
    !detail && (error.cause instanceof TypeError || [Code.Canceled, Code.DeadlineExceeded].includes(error.code));
  const said = error.code === Code.Unimplemented ? t.connection.older : error.rawMessage;
  const message = unanswered ? t.connection.unreachable : said;
  return { code: error.code, message, next: detail?.nextStep ?? "", faults: detail?.faults ?? [], unanswered };
}
