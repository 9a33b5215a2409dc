// This script tells the server the browser's time zone. Without it, pages are in UTC.
"use strict";

{
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone, cookie = `cqrsflow-zone=${zone}`;
  document.cookie = `${cookie}; Path=/; SameSite=Lax; Max-Age=31536000`;

  // The page is reloaded at most once, because the server may not know the zone, or not get the cookie.
  const known = document.documentElement.dataset.zone;
  const isReloaded = performance.getEntriesByType("navigation")[0]?.type === "reload";
  if (known && known !== zone && !isReloaded && document.cookie.includes(cookie)) location.reload();
}
