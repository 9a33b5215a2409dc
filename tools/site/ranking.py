"""A MkDocs hook that ranks the decision records below the other pages in search results.

Their titles contain the terms that readers search for, but they explain past decisions rather than how to use cqrsflow.
"""


def on_page_markdown(markdown, page, config, files):
    if page.file.src_uri.startswith("adr/"):
        page.meta["search"] = {"boost": 0.01}

    return markdown
