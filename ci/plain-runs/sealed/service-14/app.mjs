// An API for invoices. The argument `migrate` creates its tables.
import { createRequire } from "node:module";

const load = createRequire(import.meta.url);
const express = load("express");
const mysql = load("mysql2/promise");

/** @typedef {(request: any, response: any) => Promise<any>} Handler */

const server = { host: process.env.DB_HOST, port: Number(process.env.DB_PORT), user: "root" };
const pool = mysql.createPool({ ...server, database: "billing", connectTimeout: 2000 });

/**
 * @param {string} sql
 * @param {...unknown} values
 */
async function query(sql, ...values) {
  return (await pool.query(sql, values))[0];
}

/** @type {Handler} */
const openAccount = async (request, response) => {
  const { insertId } = await query("INSERT INTO accounts (balance) VALUES (?)", request.body.balance);
  response.status(201).json({ id: insertId });
};

/** @type {Handler} */
const issue = async (request, response) => {
  const { payer, payee, amount } = request.body;
  const { insertId } = await query("INSERT INTO invoices (payer, payee, amount) VALUES (?, ?, ?)", payer, payee, amount);
  response.status(201).json({ id: insertId });
};

/** @type {(sql: string) => Handler} */
const show = (sql) => async (request, response) => {
  const [row] = await query(sql, request.params.id);
  response.status(row ? 200 : 404).json(row ?? { error: "not found" });
};

/** @type {Handler} */
const pay = async (request, response) => {
  const [invoice] = await query("SELECT * FROM invoices WHERE id = ?", request.params.id);
  if (!invoice) return response.status(404).json({ error: "not found" });
  // Only one of several concurrent payments changes this row.
  const { affectedRows } = await query("UPDATE invoices SET paid = TRUE WHERE id = ? AND NOT paid", invoice.id);
  if (!affectedRows) return response.status(409).json({ error: "already paid" });
  await query("UPDATE accounts SET balance = balance - ? WHERE id = ?", invoice.amount, invoice.payer);
  await query("UPDATE accounts SET balance = balance + ? WHERE id = ?", invoice.amount, invoice.payee);
  return response.status(201).json({});
};

/** @type {(error: Error, request: any, response: any, next: (error: Error) => void) => void} */
const unavailable = (error, request, response, next) => {
  if (response.headersSent) return next(error);
  console.error(`${request.method} ${request.path} failed: ${error.message}`);
  response.status(503).json({ error: "unavailable" });
};

if (process.argv[2] === "migrate") {
  const connection = await mysql.createConnection({ ...server, multipleStatements: true });
  await connection.query(`
    CREATE DATABASE IF NOT EXISTS billing;
    CREATE TABLE IF NOT EXISTS billing.accounts (id int AUTO_INCREMENT PRIMARY KEY, balance int NOT NULL);
    CREATE TABLE IF NOT EXISTS billing.invoices (
      id int AUTO_INCREMENT PRIMARY KEY, payer int, payee int, amount int, paid bool NOT NULL DEFAULT FALSE
    )`);
  await connection.end();
} else {
  express()
    .use(express.json())
    .post("/accounts", openAccount)
    .get("/accounts/:id", show("SELECT balance FROM accounts WHERE id = ?"))
    .post("/invoices", issue)
    .get("/invoices/:id", show("SELECT amount, paid FROM invoices WHERE id = ?"))
    .post("/invoices/:id/payment", pay)
    .use(unavailable)
    .listen(8000);
}
