package servicehost

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

// The advice for a lost disk group destroys it.
func TestDiskGroupThatAnotherNodeServesIsNotCalledLost(t *testing.T) {
	for master, problems := range map[string]int{"n1": 0, "": 1} {
		records := &v1.ShowVolumeClusterResponse{Groups: []*v1.SharedGroup{{Name: "shop", Id: "one", Master: master}}}
		answer, err := proto.Marshal(records)
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/proto")
			_, _ = w.Write(answer)
		}))
		s := survey{&v1.SurveyResponse{}, &v1.SurveyRequest{Service: "shop"}}
		s.lostDiskGroup(t.Context(), vold{groups: apiclient.NewDiskGroupService(server.Client(), server.URL)})
		server.Close()
		if len(s.Problems) != problems || len(s.DiskGroups) != 1-problems {
			t.Errorf("with the master %q: %v", master, s.SurveyResponse)
		}
	}
}
