package testkit

// Variables by which internal/dev/testrun hands programs to tests. Without them, the tests help themselves.
const (
	// BinaryVariable names the holdfast program.
	BinaryVariable = "HOLDFAST_TEST_BINARY"
	// PlainIodVariable names the test program of vold without the race detector, which then stands in for iod. With
	// the detector, each start of iod takes seconds. The tests of iod itself have the detector.
	PlainIodVariable = "HOLDFAST_TEST_PLAIN_IOD"
)
