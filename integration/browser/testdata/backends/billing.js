// An Express service that knows nothing of cqrsflow. Its argument is the port.
const cors = require("cors");
const express = require("express");
const { WebSocketServer } = require("ws");

const app = express();
app.set("trust proxy", "loopback");
app.use(cors({ exposedHeaders: ["X-Total-Count"] }));
app.use(express.json());

app.all("/invoices", (req, res) => {
  res.set("X-Total-Count", "7").json({
    url: `${req.protocol}://${req.host}${req.originalUrl}`,
    trace: req.get("sentry-trace"),
    apiKey: req.get("X-Api-Key"),
    authorization: req.get("Authorization"),
  });
});

app.get("/public", (req, res) => res.send("public"));
app.get("/cart", (req, res) => res.sendStatus(204));

let calls = 0;
app.get("/busy", (req, res) => res.status(503).set("Retry-After", "120").json({ error: "busy", calls: ++calls }));

// GET /payments/closer responds when the connection of the last payment has closed, and says which side closed it.
let closer;
app.post("/payments", (req, res) => {
  closer = new Promise((resolve) => {
    req.socket.once("end", () => resolve("client"));
    req.socket.once("close", () => resolve("server"));
  });
  res.sendStatus(201);
});
app.get("/payments/closer", async (req, res) => res.send(await closer));

const server = app.listen(Number(process.argv[2]), "127.0.0.1");
new WebSocketServer({ server, path: "/chat" }).on("connection", (socket) => {
  socket.on("message", (message) => socket.send(`echo: ${message}`));
});
