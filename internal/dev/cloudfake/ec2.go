package cloudfake

import (
	"fmt"
	"net/http"
)

// EC2Error answers as the API of EC2 does.
func EC2Error(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Response><Errors><Error><Code>%s</Code><Message>%s</Message></Error></Errors></Response>", code,
		http.StatusText(status))
}

// ThrottleEC2 answers as that API does when an account has sent too many requests.
func ThrottleEC2(w http.ResponseWriter) {
	EC2Error(w, http.StatusServiceUnavailable, "RequestLimitExceeded")
}
