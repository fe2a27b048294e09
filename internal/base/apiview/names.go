package apiview

// States of a plan's run and of its steps.
const (
	PlanPending   = "pending"
	PlanRunning   = "running"
	PlanWaiting   = "waiting"
	PlanFailed    = "failed"
	PlanDone      = "done"
	PlanSkipped   = "skipped"
	PlanCancelled = "cancelled"
)

// States of a site drill.
const (
	DrillRunning   = "running"
	DrillPassed    = "passed"
	DrillFailed    = "failed"
	DrillCancelled = "cancelled"
)

// Decisions of a person about the run of a plan.
const (
	DecideContinue = "continue"
	DecideSkip     = "skip"
	DecideCancel   = "cancel"
)

// Kinds of the steps of a plan.
const (
	StepStop     = "stop"
	StepMove     = "move"
	StepTakeover = "takeover"
	StepRun      = "run"
	StepConfirm  = "confirm"
	StepVerify   = "check"
)
