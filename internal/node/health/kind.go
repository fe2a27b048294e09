package health

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// A level says how much a condition matters.
type level int

const (
	informs level = iota
	warns
	degrades
	fails
)

func (l level) severity() v1.Severity {
	switch l {
	case informs:
		return v1.Severity_SEVERITY_INFORMATION
	case fails:
		return v1.Severity_SEVERITY_ERROR
	}
	return v1.Severity_SEVERITY_WARNING
}

func (l level) health() v1.Health {
	switch l {
	case degrades:
		return v1.Health_HEALTH_DEGRADED
	case fails:
		return v1.Health_HEALTH_FAILED
	}
	return v1.Health_HEALTH_HEALTHY
}

// A kind of condition. Its texts are templates for [fill].
type kind struct {
	code  string
	level level
	// text says what is so, briefly enough for the verdict. detail continues it.
	text, detail string
	advice       string
	// serviceAdvice replaces that if the argument service is set: one command does it all then.
	serviceAdvice string
	// several stands for more than one, with {count} and {names}.
	several string
	// about is for the reference, where the text alone does not explain the condition.
	about string
	// event tells of it already, so it gets none of its own.
	event string
	// private: only its own node sees it.
	private bool
	// grave: data are lost or can't be reached. That is an error, even if all groups run.
	grave bool
	topic string
}

// kinds by their codes.
var kinds = map[string]*kind{}

// TopicOf a condition; empty: the cluster.
func TopicOf(c *v1.Condition) string {
	if k := kinds[c.GetCode()]; k != nil {
		return k.topic
	}
	return ""
}

func define(k kind) *kind {
	kinds[k.code] = &k
	return &k
}

// args are strings, lists of names, ints, sizes and durations.
type args map[string]any

// A size is in bytes.
type size int64

// mostNamed is how many names of a list a sentence has.
const mostNamed = 8

// fill puts arguments into a template. "{node}" stands for one. "{ on node}" does too, and has the words before the
// name only if the argument is not empty.
func fill(template string, a args) string {
	var text strings.Builder
	for {
		before, rest, found := strings.Cut(template, "{")
		text.WriteString(before)
		if !found {
			return text.String()
		}
		var field string
		field, template, _ = strings.Cut(rest, "}")
		name := strings.LastIndexByte(field, ' ') + 1
		if value := words(a[field[name:]]); value != "" {
			text.WriteString(field[:name] + value)
		}
	}
}

func words(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case []string:
		if len(v) == 0 {
			return ""
		}
		return human.ShortList(v, mostNamed)
	case size:
		return human.Size(int64(v))
	case time.Duration:
		return protoyaml.Duration(v)
	}
	return fmt.Sprint(value)
}

func argument(value any) *v1.Argument {
	switch v := value.(type) {
	case []string:
		return &v1.Argument{Value: &v1.Argument_List{List: &v1.NameList{Names: v}}}
	case int:
		return &v1.Argument{Value: &v1.Argument_Number{Number: int64(v)}}
	case size:
		return &v1.Argument{Value: &v1.Argument_Bytes{Bytes: int64(v)}}
	case time.Duration:
		return &v1.Argument{Value: &v1.Argument_Duration{Duration: durationpb.New(v)}}
	}
	return &v1.Argument{Value: &v1.Argument_Text{Text: words(value)}}
}

// typed leaves out the empty arguments.
func (a args) typed() map[string]*v1.Argument {
	all := map[string]*v1.Argument{}
	for name, value := range a {
		if words(value) != "" {
			all[name] = argument(value)
		}
	}
	return all
}

func untyped(all map[string]*v1.Argument) args {
	a := args{}
	for name, value := range all {
		switch v := value.GetValue().(type) {
		case *v1.Argument_List:
			a[name] = v.List.GetNames()
		case *v1.Argument_Number:
			a[name] = int(v.Number)
		case *v1.Argument_Bytes:
			a[name] = size(v.Bytes)
		case *v1.Argument_Duration:
			a[name] = v.Duration.AsDuration()
		default:
			a[name] = value.GetText()
		}
	}
	return a
}
