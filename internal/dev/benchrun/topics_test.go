package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Each table of the page names the topic that measures it, and each topic has a table.
func TestThePageHasAllTopics(t *testing.T) {
	page, err := os.ReadFile("../../../docs/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}
	var described, measured []string
	for _, m := range regexp.MustCompile("Topic `([a-z]+)`").FindAllSubmatch(page, -1) {
		described = append(described, string(m[1]))
	}
	for _, topic := range topics {
		measured = append(measured, topic.name)
	}
	if described = slices.Compact(described); !slices.Equal(described, measured) {
		t.Errorf("the page has %v, but benchrun measures %v", described, measured)
	}
}

func TestUnknownTopic(t *testing.T) {
	if _, err := choose("memory,volume"); err == nil || !strings.Contains(err.Error(), `"volume"; choose from`) {
		t.Error(err)
	}
}
