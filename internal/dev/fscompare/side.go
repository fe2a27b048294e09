package fscompare

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"
)

// patience is how long one call may take.
const patience = 2 * time.Minute

// Starter starts a process that calls Serve, on node 0 or 1, with that standard input and output.
type Starter func(node int, in, out *os.File) (*exec.Cmd, error)

// side is the programs on one file system.
type side struct {
	isReference bool
	processes   []*process
	// broken is why a program has not answered. No calls are made after that.
	broken error
}

type process struct {
	cmd      *exec.Cmd
	to       io.Closer
	from     *os.File
	requests *gob.Encoder
	answers  *gob.Decoder
}

func (s *side) start(starter Starter) error {
	for program := range programs {
		p, err := startProcess(starter, nodeOf(program))
		if err != nil {
			return err
		}
		s.processes = append(s.processes, p)
	}
	return nil
}

func startProcess(starter Starter, node int) (*process, error) {
	in, to, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	from, out, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, to.Close())
	}
	defer out.Close()
	cmd, err := starter(node, in, out)
	if err != nil {
		return nil, errors.Join(err, to.Close(), from.Close())
	}
	return &process{cmd, to, from, gob.NewEncoder(to), gob.NewDecoder(from)}, nil
}

func (s *side) stop() {
	for _, p := range s.processes {
		p.to.Close()
		p.from.Close()
		go p.cmd.Wait() // one that hangs in a call ends only with its file system
	}
}

// do makes a call. A race is made by all programs, and its result follows their answers.
func (s *side) do(c Call) answer {
	if !isRace(c) {
		s.send(c)
		return s.receive(c)
	}
	for program := range programs {
		s.send(byRoot(program, c.Op, c.Args...))
	}
	var results []string
	for program := range programs {
		results = append(results, s.receive(byRoot(program, c.Op, c.Args...)).Result)
	}
	return answer{Result: fmt.Sprint(results, " ", s.do(byRoot(c.Program, "result")).Result)}
}

func (s *side) send(c Call) {
	if s.broken == nil {
		s.broken = s.processes[c.Program].requests.Encode(request{c, s.isReference})
	}
}

func (s *side) receive(c Call) (a answer) {
	none := answer{Result: "no answer", Failed: true}
	if s.broken != nil {
		return none
	}
	p := s.processes[c.Program]
	p.from.SetReadDeadline(time.Now().Add(patience))
	if err := p.answers.Decode(&a); err != nil {
		s.broken = fmt.Errorf("%v has no answer: %w", c, err)
		return none
	}
	return a
}
