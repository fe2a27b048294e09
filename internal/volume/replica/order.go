package replica

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// openPatience is how long an order waits for the log to be read.
const openPatience = 2 * time.Second

// Order something of the replica whose log this is. done is called within the loop.
func (v *Volume) Order(o *replicapb.Order, done func(*replicapb.Answer, error)) {
	r := v.replica
	if r == nil {
		done(nil, errors.New("it is not the log of a replica"))
		return
	}
	r.Spawn(func() {
		if o.GetRescue() {
			done(r.offerRescue())
			return
		}
		if !r.Within(openPatience, func() bool { return r.open && !r.closing() }) {
			done(nil, fmt.Errorf("its log is not ready: %w", cmp.Or(r.down, errors.New("try again"))))
			return
		}
		r.workers++
		answer, err := r.carryOut(o)
		r.workers--
		if err != nil {
			done(nil, err)
		} else {
			done(cmp.Or(answer, &replicapb.Answer{}), nil)
		}
	})
}

func (r *replica) carryOut(o *replicapb.Order) (*replicapb.Answer, error) {
	switch kind := o.GetKind().(type) {
	case *replicapb.Order_Migrate:
		return r.migrate(kind.Migrate, false)
	case *replicapb.Order_ForeseeMigration:
		return r.migrate(kind.ForeseeMigration, true)
	case *replicapb.Order_Takeover:
		return r.takeOver(kind.Takeover)
	case *replicapb.Order_Foresee:
		return r.dryRunTakeover(kind.Foresee)
	case *replicapb.Order_Pledge:
		return r.orderPledge(kind.Pledge), nil
	case *replicapb.Order_Survey:
		r.takeSurvey(kind.Survey)
		return nil, nil
	case *replicapb.Order_Proceed:
		r.needs.Proceed(kind.Proceed)
		return nil, nil
	case *replicapb.Order_Resume:
		if l := r.link(kind.Resume); l != nil {
			l.stale = false
			return nil, nil
		}
		return nil, fmt.Errorf("%s is not another member of this replica", kind.Resume)
	case *replicapb.Order_Mend:
		return nil, r.mender.Suspect(kind.Mend)
	case *replicapb.Order_Waive:
		return nil, r.waive(kind.Waive)
	case *replicapb.Order_Accept:
		return nil, r.acceptDamage(kind.Accept)
	case *replicapb.Order_Position:
		return r.position()
	case *replicapb.Order_Register:
		return nil, r.inbox.Register(kind.Register)
	case *replicapb.Order_Unregister:
		return nil, r.inbox.Unregister(kind.Unregister)
	case *replicapb.Order_Unfreeze:
		return nil, r.inbox.Unfreeze(kind.Unfreeze)
	case *replicapb.Order_Send:
		return r.messages.Send(kind.Send)
	case *replicapb.Order_Receive:
		return r.messages.Receive(kind.Receive)
	}
	return nil, errors.New("the data path does not know this order: upgrade it")
}

func (r *replica) position() (*replicapb.Answer, error) {
	if !r.waitFor(openPatience, func() bool { return r.leading || !r.primary() }) || !r.primary() {
		return nil, fmt.Errorf("this site is not the Primary: run that at %s", r.Header().Primary)
	}
	at := r.Head()
	if !r.MakeDurable(at.Offset) {
		return nil, cmp.Or(r.failure, errStopped)
	}
	return &replicapb.Answer{Position: at.Position(), Time: at.Time}, nil
}
