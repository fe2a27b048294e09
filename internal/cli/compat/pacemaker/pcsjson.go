package pacemaker

import (
	"encoding/json"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The JSON of "pcs ... config", with the keys that Holdfast has facts for.

type object = map[string]any

// textOrJSON makes a form that has both formats.
func textOrJSON(
	synopsis, native string, text func(*tool.Call) error, data func(*tool.Call, *tool.View) (object, error),
) tool.Form {
	return tool.NewForm(synopsis+" [--output-format FORMAT]", native, func(x *tool.Call) error {
		switch format := x.Value("--output-format"); {
		case format == "" || format == "text":
			return text(x)
		case format != "json":
			return kit.Usage("--output-format=%s: use text or json", format).Then(crmConfigure)
		}
		v, err := x.View()
		if err != nil {
			return err
		}
		document, err := data(x, v)
		if err != nil {
			return err
		}
		return json.NewEncoder(x.Out).Encode(document)
	})
}

// each converts the children of one kind. Its result is never null in JSON.
func (e *element) each(kind string, convert func(*element) object) []object {
	all := []object{}
	for _, child := range e.Children {
		if child.XMLName.Local == kind {
			all = append(all, convert(child))
		}
	}
	return all
}

// fields takes pairs of a key and the attribute that has its value.
func (e *element) fields(pairs ...string) object {
	o := object{}
	for i := 0; i < len(pairs); i += 2 {
		o[pairs[i]] = e.get(pairs[i+1])
	}
	return o
}

func nvset(set *element) object {
	o := object{"id": set.get("id"), "rule": nil, "nvpairs": set.each("nvpair", func(pair *element) object {
		return pair.fields("id", "id", "name", "name", "value", "value")
	})}
	if e := set.named("expression"); e != nil {
		o["rule"] = object{"as_string": e.get("attribute") + " " + e.get("operation") + " " + e.get("value")}
	}
	return o
}

func propertiesJSON(x *tool.Call, v *tool.View) (object, error) {
	if len(x.Operands) > 0 {
		return nil, kit.Usage("JSON has all properties: leave %s out", x.Operand(0))
	}
	attributes, err := allAttributes(x, v)
	return object{"nvsets": newCIB(v, attributes).named("crm_config").each("cluster_property_set", nvset)}, err
}

func resourcesJSON(x *tool.Call, v *tool.View) (object, error) {
	chosen, err := chosenResources(x, v)
	lists := map[string][]object{"primitive": {}, "group": {}, "clone": {}}
	var visit func(*element)
	visit = func(e *element) {
		members := []string{}
		for _, child := range e.Children {
			if lists[child.XMLName.Local] != nil {
				members = append(members, child.get("id"))
				visit(child)
			}
		}
		o := object{"id": e.get("id"), "meta_attributes": e.each("meta_attributes", nvset),
			"instance_attributes": e.each("instance_attributes", nvset)}
		switch e.XMLName.Local {
		case "primitive":
			o["agent_name"] = e.fields("standard", "class", "provider", "provider", "type", "type")
		case "group":
			o["member_ids"] = members
		case "clone":
			o["member_id"] = members[0]
		}
		lists[e.XMLName.Local] = append(lists[e.XMLName.Local], o)
	}
	for _, e := range chosen {
		visit(e)
	}
	return object{"primitives": lists["primitive"], "groups": lists["group"], "clones": lists["clone"],
		"bundles": []object{}}, err
}

func constraintsJSON(_ *tool.Call, v *tool.View) (object, error) {
	all := newCIB(v, nil).named("constraints")
	list := func(kind string, own, attributes []string) []object {
		return all.each(kind, func(e *element) object {
			o := e.fields(own...)
			o["attributes"] = e.fields(append(attributes, "constraint_id", "id")...)
			return o
		})
	}
	return object{
		"location": list("rsc_location", []string{"resource_id", "rsc"}, []string{"node", "node", "score", "score"}),
		"colocation": list("rsc_colocation", []string{"resource_id", "rsc", "with_resource_id", "with-rsc"},
			[]string{"score", "score"}),
		"order": list("rsc_order", []string{"first_resource_id", "first", "then_resource_id", "then"},
			[]string{"kind", "kind"}),
	}, nil
}

func clusterJSON(_ *tool.Call, v *tool.View) (object, error) {
	nodes := []object{}
	for _, n := range v.GetNodes() {
		addresses := []object{}
		for _, l := range n.GetLinks() {
			addresses = append(addresses, object{"addr": l.GetAddress(), "link": l.GetName()})
		}
		nodes = append(nodes, object{"name": n.GetName(), "nodeid": nodeID(v, n.GetName()), "addrs": addresses})
	}
	return object{"cluster_name": v.GetCluster(), "cluster_uuid": v.Cfg.GetCluster().GetUuid(), "nodes": nodes}, nil
}

func stonithJSON(_ *tool.Call, v *tool.View) (object, error) {
	devices := []object{}
	for _, d := range v.Cfg.GetCluster().GetFenceDevices() {
		devices = append(devices, object{"id": d.GetName()})
	}
	return object{"primitives": devices}, nil
}
