package vcs

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func hauser() tool.Command {
	return tool.Command{Name: "hauser", Short: "Manage users", Native: "user",
		Forms: []tool.Form{
			tool.NewForm("-list", "user list", withUsers(func(x *tool.Call, users []*v1.User) error {
				for _, u := range users {
					x.Printf("%s", u.GetName())
				}
				return nil
			})),
			tool.NewForm("-display [USER]", "user list", withUsers(haDisplayUsers)),
			tool.NewForm("-add USER [-priv ROLE] [-group GROUP...]", "user add",
				withUsers(func(x *tool.Call, users []*v1.User) error {
					if kit.ByName(users, x.Operand(0)) != nil {
						return tool.Exists("user", x.Operand(0))
					}
					return grant(x, cmp.Or(x.Value("-priv"), "Guest"))
				})),
			tool.NewForm("-addpriv USER ROLE [-group GROUP...]", "user add",
				func(x *tool.Call) error { return grant(x, x.Operand(1)) }),
			tool.NewForm("-delpriv USER ROLE [-group GROUP...]", "user add --only", withUsers(haRevoke)),
			tool.Runs("-delete USER", "user delete"),
		},
		Instead: map[string]string{
			"-update": "users have no password; holdfast user cert gives one a certificate",
		}}
}

func withUsers(run func(*tool.Call, []*v1.User) error) func(*tool.Call) error {
	return func(x *tool.Call) error {
		m, err := kit.Call(x.Ctx, x.Client, x.Client.Users.List, &v1.ListUsersRequest{})
		if err != nil {
			return err
		}
		return run(x, m.GetUsers())
	}
}

func haDisplayUsers(x *tool.Call, users []*v1.User) error {
	if err := tool.AllThere("user", users, x.Operands...); err != nil {
		return err
	}
	title := func(r v1.Role) string { return strings.ToUpper(kit.Word(r)[:1]) + kit.Word(r)[1:] }
	x.Printf("%-20s : Privilege\n%s", "UserName", strings.Repeat("-", 40))
	for _, u := range users {
		var roles []string
		if u.GetRole() != 0 {
			roles = append(roles, "Cluster"+title(u.GetRole()))
		}
		for _, g := range slices.Sorted(maps.Keys(u.GetGroups())) {
			roles = append(roles, "Group"+title(u.GetGroups()[g])+"("+g+")")
		}
		if tool.Chosen(x.Operands, u.GetName()) {
			x.Printf("%-20s : %s", u.GetName(), strings.Join(roles, " "))
		}
	}
	return nil
}

func grant(x *tool.Call, role string) error {
	return x.Native("user add", append(x.Flags("-group", "--group="), "--role="+strings.ToLower(role)), x.Operand(0))
}

// haRevoke takes a role away. As in VCS, a user without any other role is a guest.
func haRevoke(x *tool.Call, users []*v1.User) error {
	if err := tool.AllThere("user", users, x.Operand(0)); err != nil {
		return err
	}
	u, role := kit.ByName(users, x.Operand(0)), clustercmd.Roles[strings.ToLower(x.Operand(1))]
	lacks := kit.Usage("%s does not have that role", u.Name).Then("hauser -display lists the roles")
	if !x.Has("-group") {
		if role == 0 || u.Role != role {
			return lacks
		}
		u.Role = 0
	}
	for _, g := range x.Options["-group"] {
		if role == 0 || u.Groups[g] != role {
			return lacks
		}
		delete(u.Groups, g)
	}
	if u.Role == 0 && len(u.Groups) == 0 {
		u.Role = v1.Role_ROLE_GUEST
	}
	_, err := kit.Call(x.Ctx, x.Client, x.Client.Users.Set, &v1.SetUserRequest{User: u})
	return err
}
