package api

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
)

type documentServer struct{}

func (documentServer) Parse(_ context.Context, req *connect.Request[v1.ParseDocumentsRequest]) (
	*connect.Response[v1.ParseDocumentsResponse], error,
) {
	docs := config.Parse(config.File{Name: "text", Text: []byte(req.Msg.GetText())})
	faults := docs.Faults()
	if len(faults) == 0 {
		return connect.NewResponse(&v1.ParseDocumentsResponse{Documents: docs.Configuration()}), nil
	}
	for i, f := range faults {
		if f.Line > 0 {
			faults[i].Problem = fmt.Sprintf("%s (line %d)", f.Problem, f.Line)
		}
	}
	return nil, badConfig(faults)
}

func (documentServer) Print(_ context.Context, req *connect.Request[v1.PrintDocumentsRequest]) (
	*connect.Response[v1.PrintDocumentsResponse], error,
) {
	if faults := config.TooLarge(req.Msg.GetDocuments()); faults != nil {
		return nil, badConfig(faults)
	}
	return connect.NewResponse(&v1.PrintDocumentsResponse{Text: string(config.Export(req.Msg.GetDocuments()))}), nil
}
