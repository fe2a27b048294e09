package apiserver

import (
	"net/http"

	"connectrpc.com/connect"
)

// HandleVolumes serves the services of the volume manager. answer gets each unary call after the interceptors of the
// options, so the handlers need no methods for them. tasks has the one stream.
func HandleVolumes(
	mux *http.ServeMux, answer connect.UnaryFunc, tasks TaskServiceHandler, options ...connect.HandlerOption,
) {
	last := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc { return answer })
	all := connect.WithHandlerOptions(connect.WithHandlerOptions(options...), connect.WithInterceptors(last))
	mux.Handle(NewDiskServiceHandler(UnimplementedDiskServiceHandler{}, all))
	mux.Handle(NewFileSystemServiceHandler(UnimplementedFileSystemServiceHandler{}, all))
	mux.Handle(NewSpaceServiceHandler(UnimplementedSpaceServiceHandler{}, all))
	mux.Handle(NewPathServiceHandler(UnimplementedPathServiceHandler{}, all))
	mux.Handle(NewDiskGroupServiceHandler(UnimplementedDiskGroupServiceHandler{}, all))
	mux.Handle(NewSnapshotServiceHandler(UnimplementedSnapshotServiceHandler{}, all))
	mux.Handle(NewVolumeServiceHandler(UnimplementedVolumeServiceHandler{}, all))
	mux.Handle(NewVolumeKeyServiceHandler(UnimplementedVolumeKeyServiceHandler{}, all))
	mux.Handle(NewMoveServiceHandler(UnimplementedMoveServiceHandler{}, all))
	mux.Handle(NewTierServiceHandler(UnimplementedTierServiceHandler{}, all))
	mux.Handle(NewSiteServiceHandler(UnimplementedSiteServiceHandler{}, all))
	mux.Handle(NewReplicaServiceHandler(UnimplementedReplicaServiceHandler{}, all))
	mux.Handle(NewMessageServiceHandler(UnimplementedMessageServiceHandler{}, all))
	mux.Handle(NewLoadServiceHandler(UnimplementedLoadServiceHandler{}, all))
	mux.Handle(NewRehearsalServiceHandler(UnimplementedRehearsalServiceHandler{}, all))
	mux.Handle(NewTaskServiceHandler(tasks, all))
}
