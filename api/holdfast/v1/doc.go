// Package holdfastv1 is the API of Holdfast: a client and a handler for each service, and an alias for each message.
// [github.com/holdfast-ha/holdfast/api/holdfast/v1/messages] describes the messages and their fields.
package holdfastv1
