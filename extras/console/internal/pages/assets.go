package pages

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"path"
)

//go:embed assets
var assetFiles embed.FS

// assetVersions are hashes of the assets, by name. They are part of the assets' URLs, so browsers can cache each
// version.
var assetVersions = func() map[string]string {
	out := map[string]string{}
	files, err := fs.ReadDir(assetFiles, "assets")
	if err != nil {
		panic(err) // cannot happen, because the assets are embedded
	}

	for _, file := range files {
		content, err := assetFiles.ReadFile("assets/" + file.Name())
		if err != nil {
			panic(err)
		}

		sum := sha256.Sum256(content)
		out[file.Name()] = hex.EncodeToString(sum[:6])
	}

	return out
}()

func assetPath(name string) string { return Root + "/assets/" + name + "?v=" + assetVersions[name] }

// assetContentTypes maps the file extensions of the assets to their content types.
var assetContentTypes = map[string]string{
	".css": "text/css; charset=utf-8",
	".js":  "text/javascript; charset=utf-8",
	".svg": "image/svg+xml",
}

// asset serves a stylesheet, script or icon.
func (c *call) asset() error {
	name := c.r.PathValue("name")
	b, err := assetFiles.ReadFile("assets/" + name)
	if err != nil {
		return notFound("This file does not exist.")
	}

	h := c.w.Header()
	h.Set("Content-Type", assetContentTypes[path.Ext(name)])
	if c.r.URL.Query().Get("v") == assetVersions[name] {
		h.Set("Cache-Control", "public, max-age=31536000, immutable")
	}

	_, _ = c.w.Write(b) // fails only if the caller has gone
	return nil
}
