package qmp

// Run states of a guest, as query-status gives them.
const (
	Running       = "running"
	Paused        = "paused"
	InMigrate     = "inmigrate"
	FinishMigrate = "finish-migrate"
	PostMigrate   = "postmigrate"
)
