package cli

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func hauser() compatTool {
	return compatTool{name: "hauser", short: "Manage users", native: "user",
		forms: []compatForm{
			{"-list", "user list", withUsers(func(x *compatCall, users []*v1.User) error {
				for _, u := range users {
					x.printf("%s", u.GetName())
				}
				return nil
			})},
			{"-display [USER]", "user list", withUsers(haDisplayUsers)},
			{"-add USER [-priv ROLE] [-group GROUP...]", "user add",
				withUsers(func(x *compatCall, users []*v1.User) error {
					if byName(users, x.operand(0)) != nil {
						return exists("user", x.operand(0))
					}
					return x.grant(cmp.Or(x.value("-priv"), "Guest"))
				})},
			{"-addpriv USER ROLE [-group GROUP...]", "user add",
				func(x *compatCall) error { return x.grant(x.operand(1)) }},
			{"-delpriv USER ROLE [-group GROUP...]", "user add --only", withUsers(haRevoke)},
			runs("-delete USER", "user delete"),
		},
		instead: map[string]string{
			"-update": "users have no password; holdfast user cert gives one a certificate",
		}}
}

func withUsers(run func(*compatCall, []*v1.User) error) func(*compatCall) error {
	return func(x *compatCall) error {
		m, err := call(x.ctx, x.c, x.c.users.List, &v1.ListUsersRequest{})
		if err != nil {
			return err
		}
		return run(x, m.GetUsers())
	}
}

func haDisplayUsers(x *compatCall, users []*v1.User) error {
	if err := allThere("user", users, x.operands...); err != nil {
		return err
	}
	title := func(r v1.Role) string { return strings.ToUpper(word(r)[:1]) + word(r)[1:] }
	x.printf("%-20s : Privilege\n%s", "UserName", strings.Repeat("-", 40))
	for _, u := range users {
		var roles []string
		if u.GetRole() != 0 {
			roles = append(roles, "Cluster"+title(u.GetRole()))
		}
		for _, g := range slices.Sorted(maps.Keys(u.GetGroups())) {
			roles = append(roles, "Group"+title(u.GetGroups()[g])+"("+g+")")
		}
		if chosen(x.operands, u.GetName()) {
			x.printf("%-20s : %s", u.GetName(), strings.Join(roles, " "))
		}
	}
	return nil
}

func (x *compatCall) grant(role string) error {
	return x.native("user add", append(x.flags("-group", "--group="), "--role="+strings.ToLower(role)), x.operand(0))
}

// haRevoke takes a role away. As in VCS, a user without any other role is a guest.
func haRevoke(x *compatCall, users []*v1.User) error {
	if err := allThere("user", users, x.operand(0)); err != nil {
		return err
	}
	u, role := byName(users, x.operand(0)), roles[strings.ToLower(x.operand(1))]
	lacks := usage("%s does not have that role", u.Name).then("hauser -display lists the roles")
	if !x.has("-group") {
		if role == 0 || u.Role != role {
			return lacks
		}
		u.Role = 0
	}
	for _, g := range x.options["-group"] {
		if role == 0 || u.Groups[g] != role {
			return lacks
		}
		delete(u.Groups, g)
	}
	if u.Role == 0 && len(u.Groups) == 0 {
		u.Role = v1.Role_ROLE_GUEST
	}
	_, err := call(x.ctx, x.c, x.c.users.Set, &v1.SetUserRequest{User: u})
	return err
}
