package errtag

import "strings"

// oldTexts are the words of releases that send no tags. They stay as they are when a message is reworded.
var oldTexts = []struct {
	tag   Set
	words string
}{
	{IO, "input/output error"},
	{Gone, "device is gone"},
	{ReadOnly, "read-only"},
	{ReadOnly, "operation not permitted"},
	{NoSpace, "no space left"},
	{Fenced, "fenced"},
	{OlderCopy, "it leads to an older copy of the disk"},
	{Unpaired, "it is not paired with the caller"},
	{NoMessage, "ENOENT: no message has arrived"},
	{SlowLink, "repeat this when it has caught up"},
	{SlowLink, "it does not follow the log yet"},
	{SlowLink, "volumes are still being added or grown"},
	{SlowLink, "the configuration is being changed"},
	{SlowLink, "it has not answered whether its disks work"},
	{SlowLink, "did not receive the last writes"},
	{SlowLink, "it has not answered a flush in time"},
	{Forcible, "with --force"},
}

// OfOldText translates a text that comes in a format without tags.
func OfOldText(text string) (tags Set) {
	for _, old := range oldTexts {
		if strings.Contains(text, old.words) {
			tags |= old.tag
		}
	}
	return tags
}
