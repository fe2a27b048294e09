package lab

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
)

const (
	databaseMount  = "/run/data"
	databaseDir    = databaseMount + "/db"
	databaseDevice = "/dev/holdfast/data/db"
	databasePort   = "5432"
)

// The sentences that clients of the lab's database say. Each is answered with one number a line.
const (
	insertNumber  = "INSERT INTO ledger VALUES (%d) RETURNING n;" // when it has been committed
	selectNumbers = "SELECT n FROM ledger;"
	countNumbers  = "SELECT count(*) FROM ledger;"
)

// A database that a lab can run on a volume.
type database struct {
	title string
	// Of its resource. An OCF agent's type goes with the group.
	kind       string
	agent      string
	attributes map[string]string
	// Commands that make an empty one on the mounted volume.
	create [][]string
	// client is a program that passes sentences from its input to the server at an address, and answers to its output.
	client func(address string) []string
	// ask is a command with which people look into it, with one %s for the address.
	ask string
	// pace is how long its client waits between two commits.
	pace time.Duration
}

// asPostgres runs the rest of a command line as that user.
var asPostgres = []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}

// databaseNames in the order in which they are taken: the last one needs nothing that is not here.
var databaseNames = []string{"postgresql", "postgresql-ocf", "small"}

// findDatabase by its name; empty: PostgreSQL where it is installed.
func findDatabase(name, binary string) (database, error) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is a good one
	switch {
	case name != "" && !slices.Contains(databaseNames, name):
		return database{}, bad("there is no database %q: there are %s", name, strings.Join(databaseNames, ", "))
	case name == "small" || name == "" && len(found) == 0:
		return smallDatabase(binary), nil
	case len(found) == 0:
		return database{}, bad("PostgreSQL is not installed: apt-get install postgresql")
	}
	return postgresql(filepath.Dir(found[len(found)-1]), name == "postgresql-ocf"), nil
}

func smallDatabase(binary string) database {
	return database{
		title:      "the small database that comes with it; with PostgreSQL installed it is that",
		kind:       "Process",
		attributes: map[string]string{"PathName": binary, "Arguments": "lab " + databaseCommand + " " + databaseDir},
		create:     [][]string{{"mkdir", databaseDir}},
		client:     func(address string) []string { return []string{binary, "lab", sentenceCommand, address} },
		ask:        "sh -c \"echo '" + countNumbers + "' | " + binary + " lab " + sentenceCommand + " %s\"",
	}
}

// postgresql whose programs are in bin, run as it is or by its agent of the Open Cluster Framework.
func postgresql(bin string, ocf bool) database {
	options := "-c listen_addresses=* -c max_wal_size=100MB"
	// After a crash all of its files are flushed first: one by one, or all at once since version 14.
	if known, _ := exec.Command(bin+"/postgres", "--describe-config").Output(); bytes.Contains(known, []byte("recovery_init_sync_method")) {
		options += " -c recovery_init_sync_method=syncfs"
	}
	d := database{
		title: "PostgreSQL",
		kind:  "Process",
		attributes: map[string]string{"PathName": bin + "/postgres", "User": "postgres", "StopSignal": "INT",
			"Arguments": "-D " + databaseDir + " -c unix_socket_directories= " + options},
		create: [][]string{
			{"install", "-d", "-o", "postgres", "-m", "700", databaseDir},
			append(slices.Clone(asPostgres), bin+"/initdb", "-D", databaseDir, "-A", "trust", "--no-instructions"),
			{"sh", "-c", "echo 'host all all all trust' >>" + databaseDir + "/pg_hba.conf"},
			append(slices.Clone(asPostgres), "sh", "-c", "echo 'CREATE TABLE ledger (n integer PRIMARY KEY);' | "+
				bin+"/postgres --single -D "+databaseDir+" postgres"),
		},
		client: func(address string) []string {
			return []string{bin + "/psql", "-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1",
				"host=" + address + " user=postgres dbname=postgres connect_timeout=1 tcp_user_timeout=1000 keepalives_idle=1"}
		},
		ask: "psql -h %s -U postgres -c '" + countNumbers + "'",
	}
	if ocf {
		d.title = "PostgreSQL, as the agent pgsql of Pacemaker's users runs it"
		d.kind, d.agent = "ocf-pgsql", "heartbeat:pgsql"
		d.attributes = map[string]string{"pgctl": bin + "/pg_ctl", "psql": bin + "/psql", "pgdata": databaseDir,
			"socketdir": "/run/postgresql-lab", "start_opt": options + " -c unix_socket_directories=/run/postgresql-lab"}
	}
	return d
}

// Hidden subcommands: the small database, and its client.
const (
	databaseCommand = "database"
	sentenceCommand = "database-client"
)

// runDatabase serves numbers that it keeps in a directory.
func runDatabase(dir string) error {
	signal.Reset()                        // each answer is on disk, so a signal may end it at once
	if err := os.Chdir(dir); err != nil { // the benches know a server by its directory
		return err
	}
	db, err := bbolt.Open("ledger.db", 0o600, nil)
	if err != nil {
		return err
	}
	defer db.Close()
	listener, err := net.Listen("tcp", ":"+databasePort)
	if err != nil {
		return err
	}
	for {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			for lines := bufio.NewScanner(c); lines.Scan(); {
				if err := answer(db, lines.Text(), c); err != nil {
					fmt.Fprintln(c, "ERROR:", err)
					return
				}
			}
		}()
	}
}

var ledgerBucket = []byte("ledger")

// answer one sentence.
func answer(db *bbolt.DB, sentence string, w io.Writer) error {
	out := bufio.NewWriter(w)
	defer out.Flush()
	var n uint64
	if _, err := fmt.Sscanf(sentence, insertNumber, &n); err == nil {
		key := binary.BigEndian.AppendUint64(nil, n)
		err := db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists(ledgerBucket)
			if err != nil {
				return err
			}
			if b.Get(key) != nil {
				return fmt.Errorf("%d is there already", n)
			}
			return b.Put(key, []byte{})
		})
		if err == nil {
			fmt.Fprintln(out, n)
		}
		return err
	}
	if sentence != selectNumbers && sentence != countNumbers {
		return errors.New("it knows only: " + strings.Join([]string{fmt.Sprintf(insertNumber, 1), selectNumbers, countNumbers}, " "))
	}
	return db.View(func(tx *bbolt.Tx) error {
		count := 0
		if b := tx.Bucket(ledgerBucket); b != nil {
			c := b.Cursor()
			for key, _ := c.First(); key != nil; key, _ = c.Next() {
				if count++; sentence == selectNumbers {
					fmt.Fprintln(out, binary.BigEndian.Uint64(key))
				}
			}
		}
		if sentence == countNumbers {
			fmt.Fprintln(out, count)
		}
		return nil
	})
}

// runSentences is the client of the small database: it ends when all has been answered.
func runSentences(ctx context.Context, address string, in io.Reader, out io.Writer) error {
	c, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", net.JoinHostPort(address, databasePort))
	if err != nil {
		return err
	}
	defer c.Close()
	go func() {
		_, _ = io.Copy(c, in)
		_ = c.(*net.TCPConn).CloseWrite()
	}()
	_, err = io.Copy(out, c)
	return err
}
