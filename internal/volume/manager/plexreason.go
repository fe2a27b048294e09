package manager

import (
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A plex's record has only a text for why it has left service. A code beside it could not be trusted, since older
// releases would change the text and keep the code. So the words that this file reads belong to the format.

// leftWithSite begins the reason of a plex that has left service only because another at its site has.
const leftWithSite = "it left service with "

func leftForSite(p *recordpb.Plex) bool { return strings.HasPrefix(p.Reason, leftWithSite) }

func leftForSpace(p *recordpb.Plex) bool { return errtag.OfOldText(p.Reason).Has(errtag.NoSpace) }
