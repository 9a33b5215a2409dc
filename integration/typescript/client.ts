// A client that must compile with tsc --strict against the types of docs/openapi.json; check.sh does that. Each @ts-expect-error fails
// if its line compiles, so a type that has become "any" is noticed.
import createClient from "openapi-fetch";
import type { paths } from "./api";

const api = createClient<paths>({ baseUrl: "http://localhost:8080" });
const path = { id: "o-1" };

export async function typeDeterminesData(): Promise<string | undefined> {
  const { data } = await api.GET("/v1/orders/{id}/events", { params: { path } });
  for (const event of data?.items ?? []) {
    console.log(event.data);
    // @ts-expect-error: not every event has it
    event.data.customer;
    switch (event.type) {
      case "order.v1.OrderPlaced":
        // @ts-expect-error: that is a field of OrderCancelled
        event.data.reason;
        return event.data.customer;
      case "order.v1.OrderCancelled":
        return event.data.reason;
      case "retired":
      case "unreadable":
        return event.recordedType;
      // @ts-expect-error: orders have no such event
      case "customer.v1.PurchaseRecorded":
    }
  }
}

export async function relatedEvents(): Promise<number | undefined> {
  const { data } = await api.GET("/v1/events", { params: { query: { correlation: "c" } } });
  return data?.items.find((event) => event.type === "customer.v1.PurchaseRecorded")?.data.units;
}

export async function awaitedHasTypes(): Promise<string | number | undefined> {
  const { data } = await api.POST("/v1/orders/{id}/pay", { params: { path, header: { "Cqrs-Await": "customer.v1.PurchaseRecorded" } }, body: {} });
  const awaited = data && "outcome" in data ? data.awaited : undefined; // a 202 may have no outcome yet
  if (awaited?.type === "customer.v1.PurchaseRecorded") {
    // @ts-expect-error: that is a field of orders
    awaited.state?.status;
    // @ts-expect-error: it is null if the caller may not see it
    awaited.data.order;
    return awaited.data?.order ?? awaited.state?.orders;
  }
  return awaited?.aggregate === "order" ? awaited.state?.status : undefined;
}

export async function filters(): Promise<string[] | undefined> {
  // @ts-expect-error: there is no such status
  await api.GET("/v1/orders", { params: { query: { status: ["payed"] } } });
  const { data } = await api.GET("/v1/orders", { params: { query: { status: ["paid", "cancelled"], facets: ["status", "customer"] } } });
  return data?.items.map((order) => order.id);
}
