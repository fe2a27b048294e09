package pacemaker

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// promotableKey of a type. Where the schema lacks it, no clone gets a leader, and the report says so.
var promotableKey = (&v1.ResourceType{}).ProtoReflect().Descriptor().Fields().ByName("promotable")

func isPromotable(t *v1.ResourceType) bool {
	return promotableKey != nil && t.ProtoReflect().Get(promotableKey).Bool()
}

func setPromotable(t *v1.ResourceType, b bool) {
	if promotableKey != nil {
		t.ProtoReflect().Set(promotableKey, protoreflect.ValueOfBool(b))
	}
}
