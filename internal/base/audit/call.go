package audit

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

// maxName bounds a part of a request in a phrase. Nobody has checked it yet.
const maxName = 120

// A Call is what somebody has asked for.
type Call struct {
	// Who is "root" or "user gail". From is a node or an address.
	Who, From string
	// Procedure is such as "GroupService/Switch".
	Procedure string
	// Action is such as "switch the group web to n2", and Object "group web".
	Action, Object string
	// Details are what else the request says.
	Details []string
	// inAction are the fields that Action has and Object lacks.
	inAction []string
}

var (
	optionalPart = regexp.MustCompile(`\[[^\]]*\]`)
	objectPart   = regexp.MustCompile(`<([^>]*)>`)
	fieldPart    = regexp.MustCompile(`\{([^}]*)\}`)
)

// Describe a call. The request is nil if it has not been read.
func Describe(who, from, procedure string, request proto.Message) *Call {
	c := &Call{Who: who, From: from, Procedure: procedure}
	phrase := cmp.Or(phrases[procedure], "call "+procedure)
	if inner := operationOf(request); inner != nil {
		request = inner
		phrase = cmp.Or(operations[string(proto.MessageName(inner).Name())], phraseOfCall(inner), phrase)
	}
	c.word(phrase, request)
	return c
}

// phraseOfCall is that of the procedure which takes a request; empty: none does.
func phraseOfCall(request proto.Message) string {
	method := apiclient.MethodOf(request)
	if method == nil {
		return ""
	}
	return phrases[fmt.Sprintf("%s/%s", method.Parent().Name(), method.Name())]
}

// operationOf returns what a request of RunService carries, or nil.
func operationOf(request proto.Message) proto.Message {
	carrier, ok := request.(interface{ GetRequest() *anypb.Any })
	if !ok {
		return nil
	}
	inner, err := carrier.GetRequest().UnmarshalNew()
	if err != nil {
		return nil
	}
	return inner
}

func (c *Call) word(phrase string, request proto.Message) {
	var named []string
	complete := true
	fill := func(text string) string {
		return fieldPart.ReplaceAllStringFunc(text, func(part string) string {
			path := strings.Trim(part, "{}")
			named = append(named, path)
			text := fieldAt(request, path)
			complete = complete && text != ""
			return text
		})
	}
	phrase = optionalPart.ReplaceAllStringFunc(strings.TrimPrefix(phrase, "~"), func(part string) string {
		complete = true
		if fill(part); !complete {
			return ""
		}
		return strings.Trim(part, "[]")
	})
	named = nil
	if object := objectPart.FindStringSubmatch(phrase); object != nil {
		c.Object = strings.TrimSpace(fill(object[1]))
	}
	inObject := slices.Clone(named)
	c.Action = strings.Join(strings.Fields(fill(objectPart.ReplaceAllString(phrase, "$1"))), " ")
	if request != nil {
		c.Details = fields(request, named)
		isDetail := func(field string) bool { return slices.Contains(c.Details, field) }
		c.inAction = slices.DeleteFunc(fields(request, inObject), isDetail)
	}
}

// fieldAt returns a field in words; empty: it is not set.
func fieldAt(request proto.Message, path string) string {
	if request == nil {
		return ""
	}
	m := request.ProtoReflect()
	name, rest, nested := strings.Cut(path, ".")
	f := m.Descriptor().Fields().ByName(protoreflect.Name(name))
	switch {
	case f == nil:
		return ""
	case nested:
		return fieldAt(m.Get(f).Message().Interface(), rest)
	case f.Kind() == protoreflect.BoolKind:
		return map[bool]string{true: "on", false: "off"}[m.Get(f).Bool()]
	case !m.Has(f):
		return ""
	}
	return bounded(values(f, m.Get(f)), maxName)
}

// With returns the call with one more detail.
func (c *Call) With(detail string) *Call {
	more := *c
	more.Details = append(slices.Clip(c.Details), detail)
	return &more
}

// Done is the event of a call that has succeeded.
func (c *Call) Done() *v1.Event {
	action := c.Action
	if strings.HasPrefix(phrases[c.Procedure], "~") {
		action = "begin to " + action
	}
	verb, rest, _ := strings.Cut(action, " ")
	past := cmp.Or(irregular[verb], strings.TrimSuffix(verb, "e")+"ed")
	return c.event("audit.done", past+" "+rest, "")
}

// Failed is the event of a call that was allowed.
func (c *Call) Failed(why string) *v1.Event {
	return c.event("audit.failed", "could not "+c.Action, why)
}

// Refused is the event of a call that was not allowed.
func (c *Call) Refused(why string) *v1.Event {
	e := c.event("audit.refused", "may not "+c.Action, why)
	e.Severity = v1.Severity_SEVERITY_WARNING
	return e
}

// Received is the event of a call whose answer has secrets.
func (c *Call) Received(what string) *v1.Event {
	return c.event("audit.secret", "received secrets", what)
}

func (c *Call) event(code, predicate, why string) *v1.Event {
	message := "from " + c.From + ": " + c.Who + " " + predicate
	if len(c.Details) > 0 {
		message += " (" + strings.Join(c.Details, ", ") + ")"
	}
	if why != "" {
		message += ": " + Line(why)
	}
	return &v1.Event{
		Severity: v1.Severity_SEVERITY_INFORMATION, Code: code, Message: message,
		Caller: c.Who, Procedure: c.Procedure, Object: c.Object,
	}
}

// Purpose of a procedure, with the names of fields in place of their values.
func Purpose(procedure string) string {
	phrase := optionalPart.ReplaceAllString(cmp.Or(phrases[procedure], "call "+procedure), "")
	return strings.NewReplacer("~", "", "<", "", ">", "", "{", "`", "}", "`").Replace(phrase)
}
