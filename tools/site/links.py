"""A MkDocs hook that lets the same relative links work on GitHub and on the site.

The site contains only the pages and files of docs/. A link to anything else, such as source code or a folder, is
redirected to the repository. A link to a folder that has a page README.md leads to that page.
"""

import posixpath
import re

# Matches a fenced code block, which stays unchanged, or the target and the anchor of a relative link.
BLOCK_OR_LINK = re.compile(r"^ *```.*?^ *```|\]\(([^():#\s]+)(#[^()\s]*)?\)", re.MULTILINE | re.DOTALL)


def on_page_markdown(markdown, page, config, files):
    folder = posixpath.dirname(page.file.src_uri)

    def is_on_site(link):
        file = files.get_file_from_path(posixpath.normpath(posixpath.join(folder, link)))
        return file is not None and file.inclusion.is_included()

    def redirect(match):
        link, anchor = match[1], match[2] or ""
        if link is None or is_on_site(link):
            return match[0]

        index = posixpath.join(link, "README.md")
        if is_on_site(index):
            return f"]({index}{anchor})"

        # TestLinks in internal/codecheck checks that the path exists.
        path = posixpath.normpath(posixpath.join("docs", folder, link))
        return f"]({config.repo_url}/blob/main/{path}{anchor})"

    return BLOCK_OR_LINK.sub(redirect, markdown)
