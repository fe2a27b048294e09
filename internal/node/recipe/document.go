package recipe

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// ServiceKind is that of a service's document.
const ServiceKind = "Service"

// ParseServices reads the documents of services. It returns nothing if the files have none.
func ParseServices(files ...config.File) (all []*v1.ApplyServiceRequest, _ []protoyaml.Fault) {
	var d protoyaml.Decoder
	for _, f := range files {
		for _, doc := range d.Split(f.Name, f.Text) {
			if doc.Field("kind") != ServiceKind {
				d.Add(doc.Fault("kind", protoyaml.Fault{Problem: "a document that is no service stands among services",
					Fix: "apply it with another command"}))
				continue
			}
			s := &v1.Service{}
			d.Decode(doc, s, protoyaml.Object("service", doc.Field("name")), "kind")
			hasName := func(other *v1.ApplyServiceRequest) bool { return other.Service.Name == s.Name }
			if slices.ContainsFunc(all, hasName) {
				d.Add(doc.Fault("name", protoyaml.Fault{Problem: fmt.Sprintf("service %q comes twice", s.Name),
					Fix: "remove one of the two"}))
			}
			// A message can't tell an empty list from one that is left out.
			isEmpty := func(key string) bool { return doc.Has(key) && doc.Field(key) == "" && len(doc.Below(key)) == 0 }
			if isEmpty("nodes") {
				d.Add(doc.Fault("nodes", protoyaml.Fault{Problem: "a service can't be without nodes",
					Fix: "name them, or leave the key out"}))
			}
			q := &v1.ApplyServiceRequest{Service: s, NoSchedules: isEmpty("schedules"), NoSites: isEmpty("sites")}
			all = append(all, q)
		}
	}
	if all == nil {
		return nil, nil
	}
	return all, d.Faults()
}

// ExportService writes a document as ParseServices reads it.
func ExportService(s *v1.Service) []byte {
	return protoyaml.Options{First: []protoyaml.Pair{{Key: "kind", Value: ServiceKind}}}.YAML(s)
}
