package writeload

import (
	"testing"
	"time"
)

func TestLoadOfAReplicaIsWhatItsLogTakes(t *testing.T) {
	l := &load{}
	for i, logged := range []int64{0, 5 * 4096, 1 << 30} { // one batch; then a new volume is copied, too
		n := int64(4 * i)
		l.advance(&reading{at: time.Duration(i) * time.Second, term: 1, writes: n, bytes: n * 4096, logged: logged},
			time.Unix(int64(i), 0))
	}
	if len(l.record) != 2 || l.record[0].Logged != 5*4096 || l.record[1].Logged != 8*4096 {
		t.Error(l.record)
	}
}
