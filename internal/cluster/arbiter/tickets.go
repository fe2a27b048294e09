package arbiter

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
)

// So many polls and renewals fit into a frame with their answers, even with the longest names and the most sites.
const (
	pollsPerFrame    = 10
	renewalsPerFrame = 80
)

// SplitTickets divides a question into some that each fit into a frame.
func SplitTickets(q *arbiterpb.AskTickets) (parts []*arbiterpb.AskTickets) {
	add := func() *arbiterpb.AskTickets {
		parts = append(parts, &arbiterpb.AskTickets{Clusters: q.GetClusters(), Keys: q.GetKeys(), Voter: q.GetVoter()})
		return parts[len(parts)-1]
	}
	for renewals := range slices.Chunk(q.GetRenewals(), renewalsPerFrame) {
		add().Renewals = renewals
	}
	for polls := range slices.Chunk(q.GetPolls(), pollsPerFrame) {
		add().Polls = polls
	}
	return parts
}

// AskTickets carries one part of [SplitTickets].
func (c *Client) AskTickets(ctx context.Context, q *arbiterpb.AskTickets) (*arbiterpb.TicketAnswers, error) {
	if c.wrong != nil {
		return nil, c.wrong
	}
	answer, err := c.ask(ctx, &arbiterpb.ToArbiter{Body: &arbiterpb.ToArbiter_AskTickets{AskTickets: q}}, true)
	if err == nil {
		err = c.expect(answer, answer.GetTicketAnswers() != nil)
	}
	// That is how protocol 1 refuses a frame that it does not know.
	if refused, ok := errors.AsType[*RefusedError](err); ok && refused.Code == arbiterpb.Refusal_CODE_MALFORMED {
		return nil, fmt.Errorf("arbiter %s: %w: upgrade it, so that it votes on tickets", c.point.GetAddress(),
			ErrVersion)
	}
	return answer.GetTicketAnswers(), err
}
