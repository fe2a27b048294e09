package inband_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/holdfast-ha/holdfast/api/inband"
)

// On the Primary, after the database has flushed its data: all Secondaries take snapshots at this point.
func ExampleApplication_Send() {
	ctx := context.Background()
	err := inband.Open(inband.Socket, "data", "db").With(ctx, "backup", 0, func(a *inband.Application) error {
		m, err := a.Send(ctx, []byte("end of day"), inband.SendOptions{Label: "monday"})
		if err == nil {
			fmt.Println("the snapshots end in", m.Label)
		}
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}

// On a Secondary: back up the snapshots of each message.
func ExampleApplication_Handle() {
	ctx := context.Background()
	err := inband.Open(inband.Socket, "data", "db").With(ctx, "backup", 0, func(a *inband.Application) error {
		for {
			err := a.Handle(ctx, inband.Forever, func(m *inband.Message) error {
				fmt.Printf("%s: backing up %v\n", m.Body, m.Snapshots)
				return nil
			})
			if errors.Is(err, inband.ErrDropped) {
				log.Print(err)
			} else if err != nil {
				return err
			}
		}
	})
	log.Fatal(err)
}
