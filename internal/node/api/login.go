package api

import (
	"strings"
)

// asWord joins a person and the account that sudo has given them: "alice as root". Only the account has rights.
const asWord = " as "

// UsedBy names the person who has logged in, and acts as this caller. An empty name changes nothing.
func (c Caller) UsedBy(login string) Caller {
	if login != "" {
		c.Who = echoed(login) + asWord + c.Who
	}
	return c
}

// splitWho undoes UsedBy.
func splitWho(who string) (login, account string) {
	i := strings.LastIndex(who, asWord)
	if i < 0 {
		return "", who
	}
	return who[:i], who[i+len(asWord):]
}

func accountOf(who string) string {
	_, account := splitWho(who)
	return account
}
