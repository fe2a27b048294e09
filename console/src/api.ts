// Clients of the API at one node.
import type { DescService } from "@bufbuild/protobuf";
import { Code, ConnectError, createClient } from "@connectrpc/connect";
import { createConnectTransport } from "@connectrpc/connect-web";
import { DocumentService, HistoryService, StatusService } from "./gen/console_pb";
import { FenceService } from "./gen/fencing_pb";
import { MapService } from "./gen/map_pb";
import { ReplicaService, SiteService } from "./gen/replicas_pb";
import * as services from "./gen/services_pb";
import { DiskGroupService, TaskService } from "./gen/volumes_pb";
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
    config: client(services.ConfigService),
    diskGroups: client(DiskGroupService),
    documents: client(DocumentService),
    events: client(services.EventService),
    explain: client(services.ExplainService),
    fence: client(FenceService),
    groups: client(services.GroupService),
    history: client(HistoryService),
    map: client(MapService),
    nodes: client(services.NodeService),
    operations: client(services.OperationService),
    quorum: client(services.QuorumService),
    replicas: client(ReplicaService),
    resources: client(services.ResourceService),
    simulate: client(services.SimulateService),
    sites: client(SiteService),
    status: client(StatusService),
    tasks: client(TaskService),
    types: client(services.TypeService),
    users: client(services.UserService),
  };
}

export type Api = ReturnType<typeof connect>;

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
  const message = unanswered ? t.connection.unreachable : error.rawMessage;
  return { code: error.code, message, next: detail?.nextStep ?? "", faults: detail?.faults ?? [], unanswered };
}
