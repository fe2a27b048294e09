package cloud

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// An instance is this machine, as AWS knows it.
type instance struct {
	ec2
	address netip.Addr
	// card returns the hardware address of the network card that gets the packets.
	card func() (net.HardwareAddr, error)
}

// A networkInterface is that card.
type networkInterface struct {
	ID        string   `xml:"networkInterfaceId"`
	MAC       string   `xml:"macAddress"`
	Filters   bool     `xml:"sourceDestCheck"`
	Addresses []string `xml:"privateIpAddressesSet>item>privateIpAddress"`
}

// networkInterface is found by its hardware address, so a copied credentials file can't name another node's.
func (m *instance) networkInterface(ctx context.Context) (networkInterface, error) {
	mac, err := m.card()
	if err != nil {
		return networkInterface{}, err
	}
	var answer struct {
		All []networkInterface `xml:"networkInterfaceSet>item"`
	}
	err = m.call(ctx, &answer, "DescribeNetworkInterfaces",
		"Filter.1.Name", "mac-address", "Filter.1.Value.1", mac.String())
	if err != nil {
		return networkInterface{}, err
	}
	for _, one := range answer.All {
		if one.MAC == mac.String() {
			return one, nil
		}
	}
	return networkInterface{}, refuse("AWS has no network interface %s in %s: check the region and the account", mac,
		m.region)
}

// AWSAddress moves a secondary private IPv4 address within a subnet.
func AWSAddress(address netip.Addr, file string, card func() (net.HardwareAddr, error)) Router {
	return &awsAddress{instance{ec2{file: file}, address, card}}
}

type awsAddress struct{ instance }

func (r *awsAddress) Look(ctx context.Context) (elsewhere string, _ error) {
	own, err := r.networkInterface(ctx)
	if err != nil || slices.Contains(own.Addresses, r.address.String()) {
		return "", err
	}
	return "another network interface, or to none", nil
}

func (r *awsAddress) Claim(ctx context.Context) error {
	own, err := r.networkInterface(ctx)
	if err != nil {
		return err
	}
	return r.call(ctx, nil, "AssignPrivateIpAddresses",
		"NetworkInterfaceId", own.ID, "PrivateIpAddress.1", r.address.String(), "AllowReassignment", "true")
}

func (r *awsAddress) Drill(ctx context.Context) (proven string, _ error) {
	own, err := r.networkInterface(ctx)
	return "AWS takes the credentials, and knows " + own.ID + "; it has no dry run for assigning an address", err
}

// AWSRoute moves the routes to an address outside the VPC's networks. Each of the tables has one.
func AWSRoute(address netip.Addr, tables []string, file string, card func() (net.HardwareAddr, error)) Router {
	return &awsRoute{instance: instance{ec2{file: file}, address, card}, tables: tables}
}

type awsRoute struct {
	instance
	tables []string
	// own is the network interface, once it is known.
	own string
	// present are the tables that had the route at the last look.
	present []string
}

type route struct {
	To4       string `xml:"destinationCidrBlock"`
	To6       string `xml:"destinationIpv6CidrBlock"`
	Interface string `xml:"networkInterfaceId"`
}

func (r *awsRoute) destination() string {
	return netip.PrefixFrom(r.address, r.address.BitLen()).String()
}

func (r *awsRoute) findOwn(ctx context.Context) error {
	own, err := r.networkInterface(ctx)
	if err != nil {
		return err
	}
	if own.Filters {
		return refuse("%s drops the packets for %s: switch its source/destination check off", own.ID, r.address)
	}
	r.own = own.ID
	return nil
}

func (r *awsRoute) Look(ctx context.Context) (elsewhere string, _ error) {
	if r.own == "" {
		if err := r.findOwn(ctx); err != nil {
			return "", err
		}
	}
	r.present = nil
	var lack error
	for _, table := range r.tables {
		var answer struct {
			Routes []route `xml:"routeTableSet>item>routeSet>item"`
		}
		if err := r.call(ctx, &answer, "DescribeRouteTables", "RouteTableId.1", table); err != nil {
			return "", err
		}
		i := slices.IndexFunc(answer.Routes, func(x route) bool { return cmp.Or(x.To4, x.To6) == r.destination() })
		if i < 0 {
			lack = fmt.Errorf("%s has no route to %s: create one to any node", table, r.destination())
			continue
		}
		r.present = append(r.present, table)
		if to := answer.Routes[i].Interface; to != r.own {
			elsewhere = fmt.Sprintf("%s in %s", cmp.Or(to, "no network interface"), table)
		}
	}
	switch {
	case len(r.present) == 0:
		return "", refusal{lack}
	case elsewhere != "": // the clients behind the other tables need not suffer from a lack
		return elsewhere, nil
	}
	return "", lack
}

func (r *awsRoute) Claim(ctx context.Context) error { return r.replace(ctx) }

func (r *awsRoute) replace(ctx context.Context, more ...string) error {
	if err := r.findOwn(ctx); err != nil {
		return err
	}
	family := "DestinationCidrBlock"
	if r.address.Is6() {
		family = "DestinationIpv6CidrBlock"
	}
	for _, table := range r.present {
		pairs := []string{"RouteTableId", table, family, r.destination(), "NetworkInterfaceId", r.own}
		if err := r.call(ctx, nil, "ReplaceRoute", append(pairs, more...)...); err != nil {
			return err
		}
	}
	return nil
}

func (r *awsRoute) Drill(ctx context.Context) (proven string, _ error) {
	if _, err := r.Look(ctx); err != nil {
		return "", err
	}
	if len(r.present) < len(r.tables) {
		return "", refuse("only %s has a route to %s: create one in each table", human.List(r.present), r.destination())
	}
	return "AWS would route " + r.destination() + " to " + r.own, r.replace(ctx, "DryRun", "true")
}
