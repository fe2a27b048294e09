package inband

import (
	"errors"
	"strings"

	"connectrpc.com/connect"
)

// Errors for [errors.Is]. Their texts are the names that Veritas Volume Replicator uses.
var (
	// ErrTooMany says that 32 applications are registered.
	ErrTooMany = errors.New("EIBC_NOMEM")
	// ErrDuplicate says that the name is registered already.
	ErrDuplicate = errors.New("EIBC_DUP_APPLICATION")
	// ErrNoApplication says that the name is not registered at this site.
	ErrNoApplication = errors.New("EIBC_NO_APPLICATION")
	// ErrNoLink says that the replica has no such Secondary.
	ErrNoLink = errors.New("EIBC_NO_RLINK")
	// ErrLength says that the message is too long.
	ErrLength = errors.New("EIBC_MSG_LENGTH")
	// ErrRange says that a time-out or a name is out of range.
	ErrRange = errors.New("EIBC_RANGE")
	// ErrPending says that a message waits to be received, or the replica to be unfrozen.
	ErrPending = errors.New("EIBC_IBC_PENDING")
	// ErrDropped says that messages were not received in time. The next call goes on behind them.
	ErrDropped = errors.New("EIBC_MSG_DROPPED")
	// ErrNoMessage says that none has come.
	ErrNoMessage = errors.New("ENOENT")
	// ErrIO says that the log does not take the message now, or is not known to have it.
	ErrIO = errors.New("EIO")
)

var sentinels = []error{
	ErrTooMany, ErrDuplicate, ErrNoApplication, ErrNoLink, ErrLength, ErrRange, ErrPending, ErrDropped, ErrNoMessage,
	ErrIO,
}

// refusal is an answer of the volume manager that begins with a name.
type refusal struct {
	name   error
	answer *connect.Error
}

func (r refusal) Error() string   { return r.answer.Message() }
func (r refusal) Unwrap() []error { return []error{r.name, r.answer} }

func named(err error) error {
	if answer, ok := errors.AsType[*connect.Error](err); ok {
		for _, name := range sentinels {
			if strings.HasPrefix(answer.Message(), name.Error()+": ") {
				return refusal{name, answer}
			}
		}
	}
	return err
}
